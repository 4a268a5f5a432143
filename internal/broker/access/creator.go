package access

import (
	"net/netip"

	"github.com/quorate/quorate/internal/protocol"
	"github.com/quorate/quorate/internal/remoting"
	"github.com/quorate/quorate/internal/security/acl"
	"github.com/quorate/quorate/internal/security/audit"
)

// Creator is the sender of a message to a topic that does not exist. It outlives the request's bytes.
type Creator struct {
	control *Control
	who     caller
	source  netip.Addr
	limited bool
	entry   audit.Entry
}

// CreatorOf identifies the sender of a request that has passed the gate.
func (c *Control) CreatorOf(conn *remoting.Conn, cmd *protocol.Command) *Creator {
	cr := &Creator{control: c, source: c.source(conn, cmd), limited: c.cfg.CreationNeedsPermission && c.levelOf(cmd) == levelAuthorize}
	cr.who, _ = c.identify(conn, cmd)
	cr.entry = audit.Entry{User: cr.who.String(), Address: c.describeAddress(conn, cmd), Request: protocol.RequestCode(cmd.Code).String()}
	return cr
}

// Check refuses the creation of a topic by a user without the right to it.
func (cr *Creator) Check(topic string) error {
	if !cr.limited || cr.control.decide(cr.who, need{kind: acl.Topic, name: []byte(topic), actions: acl.Create}, cr.source).allowed {
		return nil
	}
	cr.control.unauthorizedTotal.Add(1)
	refusal := protocol.Errorf(protocol.NoPermission, "topic %q does not exist, and %s has no permission to create it; check the name, or create the topic first", topic, cr.who)
	e := cr.entry
	e.Resource = "Topic:" + topic
	cr.control.deps.Audit.Denial(e, refusal.Error())
	return refusal
}

// Created writes the audit line of a new topic.
func (cr *Creator) Created(topic string, settings any) {
	r := &audit.Request{Entry: cr.entry}
	audit.Changed(r, "Topic:"+topic, nil, settings)
	cr.control.deps.Audit.Finish(r, protocol.Success)
}
