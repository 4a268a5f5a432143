package check

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/admin"
	"github.com/quorate/quorate/internal/base/buildinfo"
	"github.com/quorate/quorate/internal/cli"
	"github.com/quorate/quorate/internal/cluster/diagnostics"
	"github.com/quorate/quorate/internal/conf/units"
	"github.com/quorate/quorate/internal/observe/condition"
	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/remoting"
)

const (
	// bundleRequestTimeout is what a sick server gets for one part, besides the length of a CPU profile.
	bundleRequestTimeout = 20 * time.Second
	// bundlePartBytesMax bounds one part after its decompression.
	bundlePartBytesMax = 256 << 20
	// bundleEventsMax is as many events as a broker retains.
	bundleEventsMax = 1024
)

var (
	// secretKey is a second defence: Quorate's servers mask their secrets, but RocketMQ's do not.
	secretKey = regexp.MustCompile(`(?i)secret|passw|credential|token|accesskey|initAuthenticationUser|ExporterHeader`)
	// urlUser matches the user and password in a URL.
	urlUser = regexp.MustCompile(`://[^/\s]*@`)
	// unsafeInPath matches what a server's name must not bring into a path of the archive.
	unsafeInPath = regexp.MustCompile(`[^\w.-]+`)
)

// bundle is the content of the archive.
type bundle struct {
	servers int

	mu      sync.Mutex
	files   map[string][]byte
	missing []string
}

func (b *bundle) add(name string, content []byte, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if err != nil {
		b.missing = append(b.missing, name+": "+condition.OneLine(err))
		return
	}
	b.files[name] = content
}

func (b *bundle) addJSON(name string, v any, err error) {
	var content []byte
	if err == nil {
		content, err = json.MarshalIndent(v, "", "  ")
	}
	b.add(name, content, err)
}

func (b *bundle) missingParts() []string {
	return append([]string{}, slices.Sorted(slices.Values(b.missing))...)
}

// collect queries all servers at once, so that their profiles cover the same time. It fails if a broker denies the request.
func (b *bundle) collect(ctx context.Context, c cli.Cluster, profile time.Duration) error {
	inv, err := c.Admin.Inventory(ctx)
	if err != nil {
		return err
	}
	b.files, b.servers = map[string][]byte{}, len(inv.Servers)
	var all sync.WaitGroup
	denials, servers := make([]error, len(inv.Servers)), []cli.Fields{}
	for i, s := range inv.Servers {
		servers = append(servers, cli.Fields{"role": s.Role, "name": s.Name, "address": s.Addr, "version": s.Release.String(), "reachable": s.Err == nil})
		all.Go(func() { denials[i] = b.collectServer(ctx, c, s, profile) })
	}
	b.addUnlisted(inv.Groups)
	health, err := c.Admin.CheckHealth(ctx)
	b.addJSON("health.json", health, err)
	b.addJSON("servers.json", cli.Fields{"time": cli.RFC3339(time.Now().UnixMilli()), "command_version": buildinfo.Version(), "servers": servers}, nil)
	all.Wait()
	for i, err := range denials {
		if err != nil && inv.Servers[i].Role == admin.RoleBroker {
			return fmt.Errorf("nothing was written: the archive needs a superuser or the cluster key: %w", err)
		}
	}
	return context.Cause(ctx)
}

// addUnlisted records the stopped brokers whose addresses are not known as missing parts.
func (b *bundle) addUnlisted(groups []*admin.ReplicaGroup) {
	for _, g := range groups {
		name, stopped := "replica group "+g.Name, g.Unaccounted()
		for _, m := range g.Members {
			if m.Addr == "" {
				stopped++
			}
		}
		switch {
		case len(g.Members) == 0:
			b.add(name, nil, errors.New("all its brokers are down"))
		case stopped > 0:
			b.add(name, nil, fmt.Errorf("%d of %d brokers are down", stopped, len(g.Members)+g.Unaccounted()))
		case g.MembersUnknown():
			b.add(name, nil, errors.New("the Controllers did not list its brokers, so stopped ones may be missing"))
		}
	}
}

// collectServer records its failures as missing parts. It returns the error only if the server denied the request.
func (b *bundle) collectServer(ctx context.Context, c cli.Cluster, s admin.Server, profile time.Duration) (denial error) {
	dir := unsafeInPath.ReplaceAllString(strings.Join([]string{string(s.Role), s.Name, s.Addr}, " "), "_") + "/"
	if s.Err != nil {
		b.add(dir, nil, s.Err)
		return nil //nolint:nilerr // recorded as missing, and no denial
	}
	stacks, err := fetchDiagnostics(ctx, c, s.Addr, diagnostics.Goroutines, 0)
	switch {
	case admin.Is(err, protocol.NoPermission):
		b.add(dir, nil, err)
		return err
	case admin.Is(err, protocol.RequestCodeNotSupported):
		b.add(dir+"metrics.txt and profiles", nil, fmt.Errorf("%s is RocketMQ or an earlier release, which does not serve them", s))
	default:
		b.add(dir+"goroutines.txt", stacks, err)
		for _, part := range [][2]string{{diagnostics.CPU, "cpu.pprof"}, {diagnostics.Heap, "heap.pprof"}, {diagnostics.Metrics, "metrics.txt"}} {
			content, err := fetchDiagnostics(ctx, c, s.Addr, part[0], profile)
			b.add(dir+part[1], content, err)
		}
	}
	b.collectState(ctx, c, s, dir)
	return nil
}

// collectState adds the configuration and what else a role reports about itself.
func (b *bundle) collectState(ctx context.Context, c cli.Cluster, s admin.Server, dir string) {
	var config string
	var err error
	switch a := c.Admin; s.Role {
	case admin.RoleNameServer:
		config, err = a.NameServerConfig(ctx, s.Addr)
	case admin.RoleProxy:
		var text []byte
		text, err = fetchDiagnostics(ctx, c, s.Addr, diagnostics.Config, 0)
		config = string(text)
	case admin.RoleController:
		state, stateErr := a.ControllerState(ctx, s.Addr)
		b.addJSON(dir+"state.json", state, stateErr)
		config, err = a.ControllerConfig(ctx, s.Addr)
	case admin.RoleBroker:
		events, eventsErr := a.Events(ctx, s.Addr, 0, bundleEventsMax)
		b.addJSON(dir+"events.json", events.Events, eventsErr)
		runtime, runtimeErr := a.Runtime(ctx, s.Addr)
		b.addJSON(dir+"runtime.json", runtime, runtimeErr)
		state, stateErr := a.HAState(ctx, s.Addr)
		b.addJSON(dir+"ha.json", state, stateErr)
		config, err = a.BrokerConfig(ctx, s.Addr)
	}
	b.add(dir+"config.properties", withoutSecrets(config), err)
}

func fetchDiagnostics(ctx context.Context, c cli.Cluster, addr, kind string, profile time.Duration) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, bundleRequestTimeout+profile)
	defer cancel()
	body, err := remoting.InvokeTyped(ctx, c.RPC, addr, &protocol.GetDiagnosticsRequest{Kind: kind, Millis: profile.Milliseconds()}, nil, nil)
	if err != nil {
		return nil, err
	}
	compressed, err := gzip.NewReader(bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	content, err := io.ReadAll(io.LimitReader(compressed, bundlePartBytesMax+1))
	if len(content) > bundlePartBytesMax {
		return nil, fmt.Errorf("the response is larger than %s", units.FormatSize(bundlePartBytesMax))
	}
	return content, err
}

// withoutSecrets masks the values of secret keys and the passwords in URLs.
func withoutSecrets(config string) (lines []byte) {
	values := admin.ParseConfig(config)
	for _, key := range cli.SortedKeys(values) {
		value := urlUser.ReplaceAllString(values[key], "://******@")
		if secretKey.MatchString(key) && value != "" {
			value = "******"
		}
		lines = fmt.Appendf(lines, "%s=%s\n", key, value)
	}
	return lines
}
