package views

import (
	"cmp"
	"context"
	"fmt"

	"github.com/quorate/quorate/internal/admin"
	"github.com/quorate/quorate/internal/ha"
	"github.com/quorate/quorate/internal/protocol"
)

// WhatIf predicts the effect of draining a broker and then stopping it.
type WhatIf struct {
	Master     bool        `json:"master"`
	Successors List[int64] `json:"successors" doc:"Replicas that can take over from this master"`
	Now        Forecast    `json:"now"`
	Stopped    Forecast    `json:"stopped"`
}

// Forecast is the outcome of a send.
type Forecast struct {
	Accepted bool   `json:"accepted"`
	Reason   string `json:"reason"`
}

// Drained is the result of a drain.
type Drained struct {
	MasterID       int64 `json:"masterId"`
	NoMasterMillis int64 `json:"noMasterMillis"`

	action string
}

// Action names a switchover in the audit log. It is empty for a replica.
func (d Drained) Action() string { return d.action }

// WhatIf applies the broker's own acknowledgement rules to its replica group without it.
func (v *View) WhatIf(ctx context.Context, in *NodeRef) (WhatIf, error) {
	g, m, err := v.member(ctx, in.Address)
	if err != nil {
		return WhatIf{}, err
	}
	master := currentMaster(g)
	if master == nil {
		return WhatIf{}, cmp.Or(m.Err, fmt.Errorf("replica group %s has no master; retry once it has one", g.Name))
	}
	if master.HA == nil {
		return WhatIf{}, protocol.Errorf(protocol.RequestCodeNotSupported, "%s does not report its replication state", master.Addr)
	}
	situation := admin.Situation(*master.HA)
	w := WhatIf{Master: m == master, Now: forecast(situation)}
	for _, other := range g.Members {
		r := replicaAt(master, other.ID)
		if w.Master && master.HA.Controlled && r.InSet && r.InSync && (other.HA == nil || !other.HA.Drained) {
			w.Successors = append(w.Successors, other.ID)
		}
	}
	lost := m.ID
	if len(w.Successors) > 0 {
		lost = w.Successors[0] // after the switchover the two have swapped roles
	}
	w.Stopped = forecast(situation, ha.BrokerID(lost))
	return w, nil
}

func forecast(s ha.Situation, lost ...ha.BrokerID) Forecast {
	f := ha.Foresee(s, lost)
	return Forecast{Accepted: f.Fate == ha.Acknowledged, Reason: f.Why}
}

// Drain moves the master role away from a broker and excludes it from elections.
func (v *View) Drain(ctx context.Context, in *NodeRef) (Drained, error) {
	g, m, err := v.member(ctx, in.Address)
	if err != nil {
		return Drained{}, err
	}
	r, err := v.admin.Drain(ctx, m.Addr)
	d := Drained{MasterID: r.MasterBrokerID, NoMasterMillis: r.ClosedMillis}
	if m == currentMaster(g) {
		d.action = "Switch over"
	}
	return d, err
}

// Resume makes a drained broker eligible for election again.
func (v *View) Resume(ctx context.Context, in *NodeRef) (Done, error) {
	_, m, err := v.member(ctx, in.Address)
	if err == nil {
		_, err = v.admin.Resume(ctx, m.Addr)
	}
	return Done{}, err
}
