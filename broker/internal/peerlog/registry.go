package peerlog

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"path"
	"slices"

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

// ReadRemembered is Client.Remembered for a store that is not open. It returns none if the file is missing or unusable.
func ReadRemembered(fsys vfs.FS, root string) map[int64]string {
	var saved registry
	if content, err := filesum.Read(fsys, path.Join(root, "config", registryName)); err != nil || json.Unmarshal(content, &saved) != nil {
		return nil
	}
	return saved.Members
}

// restore loads the members of a static group.
func (c *Client) restore() {
	var saved registry
	content, err := c.deps.Log.ReadConfigFile(registryName)
	if err == nil {
		err = json.Unmarshal(content, &saved)
	}
	if err != nil {
		if !errors.Is(err, fs.ErrNotExist) {
			c.deps.Logger.Warn("cannot read the members of the replica group; those that are down are unknown until they return", "file", registryName, "error", err)
		}
		return
	}
	// An operator may have given this store another id or address, as when a replica is made the master.
	g := c.deps.Group
	c.members.addrs, c.saved = maps.Clone(saved.Members), saved.Members
	maps.DeleteFunc(c.members.addrs, func(id int64, addr string) bool { return id == g.ID || addr == g.Self || addr == "" })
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
	if maps.Equal(current, c.saved) {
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
