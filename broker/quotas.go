package broker

import (
	"github.com/quorate/quorate/broker/internal/quota"
	"github.com/quorate/quorate/remoting"
)

func (b *Broker) quotaRoutes() []remoting.Route {
	return (&quota.Handlers{Table: b.quotas, Master: asMaster{b}, Logger: b.component("quota")}).Routes()
}
