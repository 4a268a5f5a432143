package scaling

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/quorate/quorate/broker/client"
	"github.com/quorate/quorate/broker/internal/rewind"
	"github.com/quorate/quorate/internal/names"
	"github.com/quorate/quorate/protocol"
)

// A broadcasting client commits no offsets, so its own pulls show what it has received. It discards its buffer when the queue leaves the
// route, and only the client knows whether that buffer is empty.

const (
	reportTimeout  = 2 * time.Second
	reportsAtOnce  = 16
	reportBytesMax = 4 << 20 // of the memory for one decoded report
)

// backlog counts the messages before ends that a broadcasting client has not received.
func (k *Keeper) backlog(c rewind.Reader, ends []int64) (count int64) {
	for id, end := range ends {
		low, _ := k.Store.QueueBounds(c.Topic, int32(id))
		count += max(end-max(k.Rewinds.Position(c, int32(id)), low, 0), 0)
	}
	return count
}

// slowest returns the member of a broadcasting group that has the largest backlog.
func (k *Keeper) slowest(r reader, name string, ends []int64) (clientID string, lag int64) {
	for _, m := range r.members {
		if count := k.backlog(rewind.Reader{Topic: name, Group: r.name, Client: m.ClientID}, ends); count > lag {
			clientID, lag = m.ClientID, count
		}
	}
	return clientID, lag
}

func (k *Keeper) clientWait(c rewind.Reader, count int64) protocol.ScalingWait {
	w := k.wait(protocol.WaitLag, count, "broadcasting client %q of consumer group %s to consume %d messages of topic %s", c.Client, c.Group, count, c.Topic)
	w.Topic, w.ConsumerGroup = c.Topic, c.Group
	return w
}

// addBroadcasters adds the broadcasting clients that lagWaits does not cover: those that are offline, and the readers of LMQs.
// One that is offline may never return, so it is awaited only while it may be reconnecting.
func (k *Keeper) addBroadcasters(waits, left []protocol.ScalingWait) (_, _ []protocol.ScalingWait, err error) {
	all := k.Rewinds.Broadcasters()
	slices.SortFunc(all, func(a, b rewind.Broadcaster) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Group, b.Group), cmp.Compare(a.Client, b.Client))
	})
	offline := map[rewind.Reader]int{} // by topic and group, the index in left
	for _, c := range all {
		var count int64
		switch t := k.Topics.Get(c.Topic); {
		case names.IsLMQ(c.Topic):
			_, end, err := k.Store.ReadQueueBounds(c.Topic, 0)
			if err != nil {
				return nil, nil, protocol.Errorf(protocol.SystemError, "cannot count the messages of %s: %v", c.Topic, err)
			}
			count = k.backlog(c.Reader, []int64{end})
		case t != nil && t.Mapping == nil && !c.Online:
			count = k.backlog(c.Reader, k.ends(t))
		}
		if count == 0 {
			continue
		}
		w := k.clientWait(c.Reader, count)
		if c.Online {
			waits = append(waits, w)
			continue
		}
		if c.MayReturn {
			w.Text += " (it is offline, and may be reconnecting)"
			waits = append(waits, w)
		}
		w = k.wait(protocol.LeftUnread, count, "up to %d messages of topic %s that offline broadcasting clients of consumer group %s have not read", count, c.Topic, c.Group)
		w.Topic, w.ConsumerGroup = c.Topic, c.Group
		group := rewind.Reader{Topic: c.Topic, Group: c.Group}
		if i, listed := offline[group]; !listed {
			offline[group], left = len(left), append(left, w)
		} else if count > left[i].Count {
			left[i] = w
		}
	}
	return waits, left, nil
}

// addBuffers asks the broadcasting clients for their buffered messages, until one of them has some. It does so only if nothing else is awaited.
func (k *Keeper) addBuffers(ctx context.Context, waits, left []protocol.ScalingWait) (_, _ []protocol.ScalingWait) {
	if len(waits) > 0 {
		return waits, left
	}
	groups, stored := map[string]bool{}, k.Store.Topics()
	for _, c := range k.Rewinds.Broadcasters() {
		if c.Online && (len(stored[c.Topic]) > 0 || names.IsLMQ(c.Topic)) {
			groups[c.Group] = true
		}
	}
	for _, name := range slices.Sorted(maps.Keys(groups)) {
		_, all, _ := k.Clients.Consumers(name)
		for members := range slices.Chunk(withoutSuperseded(all), reportsAtOnce) {
			var asking sync.WaitGroup
			buffered, unknown := make([][]protocol.ScalingWait, len(members)), make([][]protocol.ScalingWait, len(members))
			for i, m := range members {
				asking.Go(func() { buffered[i], unknown[i] = k.askBuffer(ctx, name, m) })
			}
			asking.Wait()
			if waits, left = slices.Concat(buffered...), append(left, slices.Concat(unknown...)...); len(waits) > 0 {
				return k.bounded(waits), k.bounded(left)
			}
		}
	}
	return nil, k.bounded(left)
}

// withoutSuperseded keeps one connection of each Go client. members are sorted by client id. Other clients may share an id.
func withoutSuperseded(members []client.Member) (kept []client.Member) {
	for _, m := range members {
		switch last := len(kept) - 1; {
		case last >= 0 && m.Supersedes(kept[last]):
			kept[last] = m
		case last < 0 || !kept[last].Supersedes(m):
			kept = append(kept, m)
		}
	}
	return kept
}

// askBuffer waits for a client that does not respond. It only names one that responds without a report, because that would never change.
func (k *Keeper) askBuffer(ctx context.Context, group string, m client.Member) (waits, left []protocol.ScalingWait) {
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	response, err := m.Conn.Invoke(ctx, protocol.NewRequest(&protocol.GetConsumerRunningInfoRequest{ConsumerGroup: group, ClientID: m.ClientID}, nil))
	if err != nil {
		w := k.wait(protocol.WaitLag, 0, "broadcasting client %q of consumer group %s to report its buffered messages (%v)", m.ClientID, group, err)
		w.ConsumerGroup = group
		return []protocol.ScalingWait{w}, nil
	}
	room := reportBytesMax
	buffers, err := rewind.ReadBuffers(response, func(bytes int) bool { room -= bytes; return room >= 0 })
	if err != nil {
		w := k.wait(protocol.LeftUnread, 0, "any messages in the buffer of broadcasting client %q of consumer group %s, which it does not report (%q)", m.ClientID, group, err)
		w.ConsumerGroup = group
		return nil, []protocol.ScalingWait{w}
	}
	counts := map[string]int64{}
	for q, b := range buffers {
		if n := int64(b.CachedMsgCount) + int64(b.TransactionMsgCount); n > 0 && q.BrokerName == k.Broker && !b.Dropped && k.Topics.Readable(q.Topic) != nil {
			counts[q.Topic] += n
		}
	}
	for _, name := range slices.Sorted(maps.Keys(counts)) {
		waits = append(waits, k.clientWait(rewind.Reader{Topic: name, Group: group, Client: m.ClientID}, counts[name]))
	}
	return waits, nil
}
