package offset

import (
	"errors"
	"fmt"
	"maps"
	"strings"

	"github.com/quorate/quorate/internal/fastjson"
	"github.com/quorate/quorate/internal/names"
)

var (
	errKey    = errors.New("key is not topic@group")
	errResent = fmt.Errorf("a queue has more than %d ranges of resent dead letters", resentRangesMax)
)

// Adopt takes the offsets of another broker's answer to GET_ALL_CONSUMER_OFFSET. A replica takes its master's as they are,
// since a group may have been reset to an earlier place; a master that comes back takes those of its replicas where they are
// ahead. What the answer does not mention stays (I23). What cannot be taken is left out, and returned with the
// reason. It is on disk when Adopt returns: a replica that is killed right after it entered the set may be master next.
func (t *Table) Adopt(content []byte, onlyAhead bool) (leftOut map[string]error, err error) {
	var c Content
	if err := fastjson.Unmarshal(content, &c); err != nil {
		return nil, fmt.Errorf("parse the peer's consumer offsets: %w", err)
	}
	leftOut = map[string]error{}
	if !onlyAhead && !c.Checked {
		t.SetChecked(false) // before the offsets change, because Persist may run meanwhile
	}
	// The local mark would make a lower offset look like a reset, although this master may only lag behind the POP cursor.
	staleMark := !onlyAhead && c.OffsetTable[names.PopPublished+"@"+names.ReviveGroup] == nil && t.Query(names.ReviveGroup, names.PopPublished, 0) > 0
	for key, offsets := range c.OffsetTable {
		topic, group, ok := strings.Cut(key, "@")
		if !ok {
			leftOut[key] = errKey
			continue
		}
		for id, offset := range offsets {
			if id < 0 || id >= queueIDMax {
				leftOut[key] = fmt.Errorf("queue id %d is outside the range 0 to %d", id, queueIDMax-1)
				continue
			}
			if staleMark && offset >= 0 && offset < t.Query(group, topic, id) {
				t.set(names.ReviveGroup, names.PopPublished, 0, 0)
			}
			t.adoptOffset(group, topic, id, offset, onlyAhead)
		}
	}
	if !onlyAhead {
		t.followMaster(&c)
	}
	for _, key := range t.adoptResent(&c) {
		leftOut[key] = errResent
	}
	return leftOut, t.Persist() // also when nothing is new: the last write may have failed
}

// followMaster takes what a master keeps beside its offsets.
func (t *Table) followMaster(c *Content) {
	t.SetChecked(c.Checked)
	resets, rewinds, first := t.adoptResets(c), t.adoptRewinds(c), !t.copied.Swap(true)
	if readers := t.roster.Adopt(c.Readers); t.adoptLosses(c.LostTails) || readers || resets || rewinds || first {
		t.changes.Add(1)
	}
}

func (t *Table) adoptOffset(group, topic string, id int32, offset int64, onlyAhead bool) {
	switch have := t.Query(group, topic, id); {
	case offset < 0 || have == offset:
	case !onlyAhead:
		t.set(group, topic, id, offset)
	case offset < have || t.PendingReset(group, topic, id): // the replica may have missed the reset
	default:
		if end, ok := t.storedEnd(group, topic, id); ok { // the replica may still have an offset that this master has lowered
			offset = min(offset, end)
		}
		t.MergeMax(group, topic, id, offset)
	}
}

// adoptResets replaces the pending resets of the groups and topics that c lists. A reset that disagrees with the committed
// offset is obsolete: a consumer or an operator has moved the offset since.
func (t *Table) adoptResets(c *Content) (changed bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	before := maps.Clone(t.resets)
	maps.DeleteFunc(t.resets, func(k resetKey, _ int64) bool { return c.OffsetTable[k.topic+"@"+k.group] != nil })
	for key, targets := range c.PendingResets {
		topic, group, _ := strings.Cut(key, "@")
		for id, target := range targets {
			if offset, ok := c.OffsetTable[key][id]; ok && offset == target && target >= 0 {
				t.resets[resetKey{group, topic, id}] = target
			}
		}
	}
	return !maps.Equal(before, t.resets)
}
