package admin

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/quorate/quorate/internal/cluster/clustersettings"
	"github.com/quorate/quorate/internal/protocol"
)

// RetentionAttribute is the topic attribute that says how many hours the archive keeps a topic's messages.
const RetentionAttribute = "reserve.time"

// RetentionHoursMax is the bound of tieredStoreFileReservedTime, which also fits a time.Duration.
const RetentionHoursMax = 2_000_000

// TierState summarizes a replica group's backup and archive.
type TierState string

// States of a tier.
const (
	TierOK          TierState = "ok"
	TierFailing     TierState = "failing"     // the master reports an error, or the backup is overdue
	TierReadOnly    TierState = "read-only"   // tieredStoreReadOnly is set
	TierOff         TierState = "off"         // tieredStoreUrl is not set
	TierUnsupported TierState = "unsupported" // the master is RocketMQ or an earlier release
	TierUnknown     TierState = "unknown"     // there is no master, or it did not report
)

// GroupTier is the backup and archive of one replica group, as its master reports them.
type GroupTier struct {
	BrokerName string    `json:"brokerName"`
	State      TierState `json:"state"`
	URL        string    `json:"url"`
	// BackupIntervalMillis is 0 if the backup is off.
	BackupIntervalMillis int64 `json:"backupIntervalMillis"`
	// BackupTime is in Unix milliseconds, and 0 without a backup. Everything that was confirmed before it is in the bucket.
	BackupTime      int64 `json:"backupTime"`
	UnarchivedBytes int64 `json:"unarchivedBytes"`
	Objects         int64 `json:"objects"`
	Bytes           int64 `json:"bytes"`
	// Error explains every State but TierOK and TierReadOnly.
	Error string `json:"error"`
	// OldestRestorePoint is in Unix milliseconds. It and RestorePoints begin at the oldest one that has all its objects, and
	// are left out if none has.
	RestorePoints      int   `json:"restorePoints,omitempty"`
	OldestRestorePoint int64 `json:"oldestRestorePoint,omitempty"`
	// Warnings has one line for each thing that needs attention although nothing fails.
	Warnings string `json:"warnings,omitempty"`
}

// TierStatus reads one broker's view of its backup and archive.
func (c *Client) TierStatus(ctx context.Context, addr string) (status protocol.TierStatus, err error) {
	return c.tierStatus(ctx, addr, protocol.TierStatusRequest{})
}

func (c *Client) tierStatus(ctx context.Context, addr string, request protocol.TierStatusRequest) (status protocol.TierStatus, err error) {
	err = c.call(ctx, addr, &request, nil, nil, &status)
	return status, err
}

// Tiers returns one entry for each of the replica groups of a Topology.
func (c *Client) Tiers(ctx context.Context, groups []*ReplicaGroup) []GroupTier {
	return gather(groups, func(g *ReplicaGroup) GroupTier {
		without := func(state TierState, reason string) GroupTier {
			return GroupTier{BrokerName: g.Name, State: state, Error: reason}
		}
		if !g.hasMaster() {
			return without(TierUnknown, errNoMaster.Error())
		}
		status, err := protocol.TierStatus{}, g.Members[0].Err
		if err == nil {
			status, err = c.TierStatus(ctx, g.Members[0].Addr)
		}
		switch {
		case Is(err, protocol.RequestCodeNotSupported):
			return without(TierUnsupported, "the master is RocketMQ or a release without tieredStoreUrl")
		case err != nil:
			return without(TierUnknown, err.Error())
		case status.URL == "":
			switch outcome := clustersettings.ReportIn(g.Members[0].Runtime).Keys["tieredStoreUrl"]; outcome.State {
			case clustersettings.PendingRestart:
				return without(TierOff, "the cluster setting tieredStoreUrl waits for a restart; run quorate cluster roll --role broker")
			case clustersettings.Rejected:
				return without(TierOff, "the master has rejected the cluster setting tieredStoreUrl: "+outcome.Reason)
			}
			return without(TierOff, "tieredStoreUrl is not set")
		}
		return groupTier(g.Name, status)
	})
}

func groupTier(name string, s protocol.TierStatus) GroupTier {
	t := GroupTier{
		BrokerName: name, State: TierOK, URL: s.URL, BackupIntervalMillis: s.BackupIntervalMillis, BackupTime: s.BackupTime,
		UnarchivedBytes: s.UnarchivedBytes, Objects: s.Objects, Bytes: s.Bytes,
		RestorePoints: s.RestorePoints, OldestRestorePoint: s.OldestRestorePoint, Warnings: strings.Join(s.Warnings, "\n"),
	}
	switch overdue := overdueBackup(s); {
	case s.Error != "":
		t.State, t.Error = TierFailing, s.Error
	case !s.Master:
		t.State, t.Error = TierUnknown, "the registered broker is not master, so no broker writes to the bucket"
	case overdue != "":
		t.State, t.Error = TierFailing, overdue
	case s.ReadOnly:
		t.State = TierReadOnly
	}
	return t
}

// RetentionWarnings says why a topic's retention would have no effect at the masters addrs.
func (c *Client) RetentionWarnings(ctx context.Context, addrs []string, hours int64) []string {
	early, others := c.CheckRetention(ctx, addrs, hours)
	return append(early, others...)
}

// CheckRetention is RetentionWarnings in two lists. The first names the masters that would delete messages before that time.
func (c *Client) CheckRetention(ctx context.Context, addrs []string, hours int64) (early, others []string) {
	const useMaxAge = "; to hide them sooner, set max-age"
	type finding struct {
		reason string
		early  bool
	}
	findings := gather(addrs, func(addr string) finding {
		switch s, err := c.TierStatus(ctx, addr); {
		case Is(err, protocol.RequestCodeNotSupported):
			return finding{reason: "may have no effect: the broker is RocketMQ or a release without tieredStoreUrl"}
		case err != nil:
			return finding{reason: "needs tieredStoreUrl, which could not be checked: " + err.Error()}
		case s.URL == "":
			reason := fmt.Sprintf("has no effect until tieredStoreUrl is set; messages are kept for %s (fileReservedTime)", FormatHours(s.LocalHours))
			if hours < s.LocalHours {
				reason += useMaxAge
			}
			return finding{reason, hours > s.LocalHours}
		case hours < s.LocalHours:
			return finding{reason: fmt.Sprintf("is below the local one, so messages are still kept for %s (fileReservedTime)", FormatHours(s.LocalHours)) + useMaxAge}
		case s.ReadOnly:
			return finding{"has no effect while tieredStoreReadOnly is set", hours > s.LocalHours}
		}
		return finding{}
	})
	places := map[finding][]string{}
	for i, f := range findings {
		places[f] = append(places[f], addrs[i])
	}
	for i, f := range findings {
		if f.reason == "" || places[f][0] != addrs[i] {
			continue
		}
		text := fmt.Sprintf("at %s, the retention of %s %s", strings.Join(places[f], ", "), FormatHours(hours), f.reason)
		if f.early {
			early = append(early, text)
		} else {
			others = append(others, text)
		}
	}
	return early, others
}

// expiryWarning returns "" unless a change shortens the time for which an archive keeps a topic's messages.
func (c *Client) expiryWarning(ctx context.Context, topic string, change TopicChange) string {
	if change.RetentionHours == nil || change.Before.TopicName == "" {
		return ""
	}
	s, err := c.TierStatus(ctx, change.Addr)
	if err != nil || s.URL == "" { // RetentionWarnings reports both
		return ""
	}
	before, after := cmp.Or(RetentionHours(change.Before.Attributes), s.ReservedHours), max(cmp.Or(*change.RetentionHours, s.ReservedHours), s.LocalHours)
	if after >= before {
		return ""
	}
	return fmt.Sprintf("topic %s at %s will keep messages for %s instead of %s; older ones are deleted from the archive for good",
		topic, change.Addr, FormatHours(after), FormatHours(before))
}

// RetentionChange returns the attribute change for PutTopic that sets a retention. 0 returns to the broker's default.
func RetentionChange(hours int64) string {
	if hours == 0 {
		return "-" + RetentionAttribute
	}
	return fmt.Sprintf("+%s=%d", RetentionAttribute, hours)
}

// RetentionHours returns the retention in a topic's attributes, or 0 if the broker's default applies.
func RetentionHours(attributes map[string]string) int64 {
	hours, err := strconv.ParseInt(attributes[RetentionAttribute], 10, 64)
	if err != nil {
		return 0
	}
	return max(hours, 0)
}

// FormatHours writes a retention in whole days if possible, and otherwise in hours.
func FormatHours(hours int64) string {
	if hours > 0 && hours%24 == 0 {
		return fmt.Sprintf("%dd", hours/24)
	}
	return fmt.Sprintf("%dh", hours)
}
