package peerlog

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"

	"github.com/quorate/quorate/internal/fastjson"
	"github.com/quorate/quorate/internal/filesum"
	"github.com/quorate/quorate/internal/vfs"
	"github.com/quorate/quorate/protocol"
	"github.com/quorate/quorate/remoting"
)

// registryName is the file in config/ that lists the other members of a static group. NameServers drop a broker that is down, so
// without it a restarted broker would conclude that nobody has a good copy (docs/formats/repair.md).
const registryName = "members.json"

type registry struct {
	Members map[int64]string `json:"members"` // addresses by broker id
}

// MembersKey is the runtime statistic that has Remembered as JSON.
const MembersKey = "staticMembers"

// ReadRemembered is Client.Remembered for a store that is not open. It returns none if the file is missing or unusable.
func ReadRemembered(fsys vfs.FS, root string) map[int64]string {
	members, _ := decodeRegistry(filesum.Read(fsys, path.Join(root, "config", registryName))) // the running broker reports the error
	return members
}

func decodeRegistry(content []byte, err error) (map[int64]string, error) {
	var saved registry
	if err == nil {
		err = json.Unmarshal(content, &saved)
	}
	if err != nil {
		return nil, err
	}
	return saved.Members, nil
}

// restore loads the members of a static group.
func (c *Client) restore() {
	saved, err := decodeRegistry(c.deps.Log.ReadConfigFile(registryName))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		err = fmt.Errorf("config/%s is unreadable, so members that are down are unknown (%w); start another member, which has the list, "+
			"or, if this broker is alone for good, delete the file and its .bak and restart", registryName, err)
		c.unreadable.Store(&err)
		c.saved = map[int64]string{-1: ""} // differs from every list, so save replaces the file
		return
	}
	c.members.add(c.withoutSelf(saved))
	c.saved = saved
}

// withoutSelf also checks the id, because an operator may have given this store another address, as when a replica is made the master.
func (c *Client) withoutSelf(members map[int64]string) map[int64]string {
	g, others := c.deps.Group, maps.Clone(members)
	maps.DeleteFunc(others, func(id int64, addr string) bool { return id == g.ID || addr == g.Self || addr == "" })
	return others
}

// Unreadable returns why the members of a static group are unknown, or nil.
func (c *Client) Unreadable() error {
	if err := c.unreadable.Load(); err != nil {
		return *err
	}
	return nil
}

// relearn replaces an unreadable list with that of a running member. One that runs RocketMQ or an earlier release has none.
func (c *Client) relearn(ctx context.Context, live map[int64]string) {
	for _, addr := range c.withoutSelf(live) {
		var runtime protocol.KVTable
		var theirs map[int64]string
		body, err := remoting.InvokeTyped(ctx, c.deps.Remoting, addr, &protocol.GetBrokerRuntimeInfoRequest{}, nil, nil)
		if err == nil {
			err = fastjson.Unmarshal(body, &runtime)
		}
		if text := runtime.Table[MembersKey]; err == nil && text != "" {
			err = json.Unmarshal([]byte(text), &theirs)
		}
		if err != nil {
			continue // the next census asks again
		}
		c.members.add(c.withoutSelf(theirs))
		if c.unreadable.Swap(nil) != nil {
			c.deps.Logger.Warn("replaced the unreadable list of members by another member's", "file", registryName, "source", addr)
			c.deps.Relearned()
		}
		return
	}
}

// saveSoon writes a changed list unless a write is in flight, because a census must not queue behind a slow disk. The next census
// repeats a write that was left out or has failed.
func (c *Client) saveSoon() {
	if !c.saving.TryLock() {
		return
	}
	defer c.saving.Unlock()
	err := c.save()
	if err != nil && !c.saveFailed {
		c.deps.Logger.Warn("cannot save the members of the replica group; retrying", "file", registryName, "error", err)
	}
	c.saveFailed = err != nil
}

// save requires c.saving.
func (c *Client) save() error {
	current := c.members.list(false)
	if maps.Equal(current, c.saved) || c.unreadable.Load() != nil { // a restart must not take a part of the list for all of it
		return nil
	}
	content, err := json.Marshal(registry{current})
	if err == nil {
		err = c.deps.Log.WriteConfigFile(registryName, content)
	}
	if err == nil {
		c.saved = current
	}
	return err
}

// Remembered returns the addresses of the other members that a static group has had, by broker id. A member that was forgotten since
// this broker started has an empty address, because the replication state may still list it.
func (c *Client) Remembered() map[int64]string {
	if c.deps.Group.Enrolled != nil {
		return nil
	}
	return c.members.list(true)
}

// forget serves QUORATE_FORGET_MEMBER.
func (c *Client) forget(ctx context.Context, call remoting.Call[protocol.ForgetMemberRequest]) (*remoting.Reply, error) {
	g, id := c.deps.Group, call.Header.BrokerID
	switch {
	case g.Enrolled != nil:
		return nil, protocol.Errorf(protocol.InvalidParameter, "the Controllers list the members of this replica group; forget the broker there")
	case id <= 0 || id == g.ID:
		return nil, protocol.Errorf(protocol.InvalidParameter, "cannot forget broker %d: only a stopped replica can be forgotten", id)
	}
	live, err := g.Live(ctx)
	if err != nil {
		return nil, protocol.Errorf(protocol.SystemBusy, "%v; retry", err)
	}
	if addr, registered := live[id]; registered {
		return nil, protocol.Errorf(protocol.SystemBusy, "broker %d is still registered at %s; stop it, and retry once the NameServers have dropped it", id, addr)
	}
	c.saving.Lock()
	defer c.saving.Unlock()
	c.members.forget(id)
	if err := c.save(); err != nil {
		return nil, protocol.Errorf(protocol.SystemError, "cannot write %s, so broker %d may be remembered after a restart: %v; retry", registryName, id, err)
	}
	c.deps.Logger.Warn("an operator removed a member of the replica group; repairs no longer wait for it", "replica", id)
	return &remoting.Reply{}, nil
}

func (m *members) forget(id int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.addrs, id)
	if !slices.Contains(m.forgotten, id) {
		m.forgotten = append(m.forgotten, id)
	}
}

func (m *members) list(withForgotten bool) map[int64]string {
	m.mu.Lock()
	defer m.mu.Unlock()
	all := map[int64]string{}
	if withForgotten {
		for _, id := range m.forgotten {
			all[id] = ""
		}
	}
	maps.Copy(all, m.addrs)
	return all
}
