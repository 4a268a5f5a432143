package broker

import (
	"errors"
	"fmt"
	"path/filepath"
	"strconv"

	"github.com/quorate/quorate/internal/broker/operate/metrics"
	"github.com/quorate/quorate/internal/observe/certexpiry"
	"github.com/quorate/quorate/internal/observe/exporter"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/remoting"
)

// openMetrics makes the server of figures and health, when its port is open or metrics are pushed.
func (b *Broker) openMetrics() (err error) {
	if !b.cfg.Metrics.On() && !b.cfg.Metrics.Pushes() {
		return nil
	}
	b.figures, err = b.newExporter()
	return err
}

// currentExporter prefers the exporter that serves the scrapes, which bounds the collections in flight.
func (b *Broker) currentExporter() (*exporter.Server, error) {
	if b.figures != nil {
		return b.figures, nil
	}
	return b.newExporter()
}

func (b *Broker) newExporter() (*exporter.Server, error) {
	x, err := metrics.New(b.cfg.Metrics, metrics.Sources{
		Cluster: b.cfg.Identity.Cluster, Broker: b.cfg.Identity.Name, Store: b.messages, Progress: b.reportedLag(), Topics: b.topics, Groups: b.groups,
		Clients: b.clients, Meter: b.meter, Role: b.role, Half: b.transactions.Waiting, Duties: b.standing, AtWork: b.atWork, Ready: b.ready, Writable: b.Writable, Refused: b.pipeline.Refused,
		InSync:     b.inSync,
		Access:     b.access,
		Dedup:      b.dedup,
		Pop:        b.popping,
		Light:      b.light,
		Timers:     b.timers,
		Quotas:     b.quotas,
		TopicBytes: b.store.TopicBytes(),
		Retention:  b.retentionMetrics,
		Conditions: b.conditions,
		Shed:       b.deps.Shed,
		Repairs:    b.repairMetrics,
		Tier:       b.tierStatus,
		Mirror:     b.mirror.Status,
		Lag:        b.cfg.Lag, QueueEntries: b.store.SampleQueueEntries,
		Permission: func() int32 { return b.settings.Current().Live.Produce.BrokerPermission },
	}, b.component("metrics"))
	if err != nil {
		return nil, err
	}
	return x, x.AddCertificateExpiry(b.deps.TLS)
}

// certificateRuntime adds to GET_BROKER_RUNTIME_INFO.
func (b *Broker) certificateRuntime(table map[string]string) {
	if expiry := certexpiry.Unix(b.deps.TLS); expiry != 0 {
		table[certexpiry.RuntimeKey] = strconv.FormatInt(expiry, 10)
	}
}

// configFileRuntime reports the name of the configuration file, from which `cluster roll` derives the broker's systemd unit.
func (b *Broker) configFileRuntime(table map[string]string) {
	if b.deps.ConfigFile != "" {
		table["configFileName"] = filepath.Base(b.deps.ConfigFile)
	}
}

// standing is what a replica that stands in for its master did and has to do.
func (b *Broker) standing() metrics.Duties {
	escaped, failures := b.bridge.Counts()
	return metrics.Duties{
		Acting: b.role.Acting(), Escaped: escaped, EscapeFailures: failures, OverdueDelays: b.delays.Overdue(), PendingHalf: b.transactions.Pending(),
		Undeliverable: b.parked.Reported(),
	}
}

// atWork counts the requests of all listeners by what RocketMQ calls their processor.
func (b *Broker) atWork() map[string]int64 {
	n := map[string]int64{}
	for _, s := range b.servers {
		for processor, class := range map[string]remoting.Class{"send": remoting.Data, "query_message": remoting.Query, "admin": remoting.Admin} {
			n[processor] += s.AtWork(class)
		}
	}
	return n
}

// ready says why a client that asks a NameServer does not find this broker.
func (b *Broker) ready() error {
	switch now, of := b.registrar.Registered(); {
	case now > 0 || !b.nameServers.Configured():
		return nil
	case b.registrar.Replaced():
		return errors.New("the replica group was restored elsewhere")
	case b.registrar.Withdrawn():
		return errors.New("the replica group is retired")
	case of == 0:
		return errors.New("no NameServer has been discovered yet; the log says why")
	default:
		return fmt.Errorf("not registered with any of %d NameServers", of)
	}
}

// lacks is the one thing for want of which a send would be refused now, as a word of package protocol and a sentence; ""
// where nothing is.
func (b *Broker) lacks() (word, why string) {
	if err := b.store.WriteFailed(); err != nil {
		return protocol.LacksStore, err.Error()
	}
	if b.authority != nil {
		if s := b.authority.State(); s.Lacks != "" {
			return s.Lacks, s.Why
		}
	}
	if err := b.pipeline.Writable(); err != nil {
		return err.Lacks(), err.Err.Error()
	}
	if s := b.store.Stats(); !s.Writable {
		return protocol.LacksStore, s.NotWritableReason
	}
	return "", ""
}
