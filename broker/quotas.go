package broker

import (
	"github.com/quorate/quorate/broker/internal/feature"
	"github.com/quorate/quorate/broker/internal/quota"
	"github.com/quorate/quorate/remoting"
)

func (b *Broker) quotaRoutes() []remoting.Route {
	return (&quota.Handlers{Table: b.quotas, Group: quotaReplicas{tables{b}}, Logger: b.component("quota")}).Routes()
}

// quotaReplicas implements quota.ReplicaGroup.
type quotaReplicas struct{ tables }

func (b quotaReplicas) Master() bool { return !b.role.Replica() && !b.atReplica() }

func (b quotaReplicas) Supported() error { return b.groupSupports(feature.Quotas) }
