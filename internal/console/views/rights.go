package views

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/console/cache"
	"github.com/quorate/quorate/internal/protocol"
)

// rightsLifetime is how long pages may offer a revoked action. The brokers refuse it at once.
var rightsLifetime = cache.Lifetime{Min: 10 * time.Second}

// RightsQuery names what the visitor wants to change.
type RightsQuery struct {
	Resource string `query:"resource" maxLength:"300" default:"Cluster" doc:"Topic:NAME, Group:NAME, Cluster, or Topic or Group for one that is to be created"`
}

// Rights says what a page should offer.
type Rights struct {
	OwnShareOnly bool         `json:"ownShareOnly" doc:"The visitor may not read the cluster, so lists have only its own topics and consumer groups"`
	Denied       List[string] `json:"denied" doc:"Among Pub, Sub, Create, Update and Delete"`
}

// identity returns the visitor as the first broker that responds sees it. RocketMQ does not say, so nothing seems to be denied there.
func (v *View) identity(ctx context.Context) (protocol.Identity, broker) {
	type found struct {
		protocol.Identity

		at broker
	}
	f, _ := v.cached(ctx, rightsLifetime, "identity", func(ctx context.Context) (found, error) { // each page reports an outage itself
		r, err := v.registry(ctx)
		for _, b := range r.brokers {
			if id, err := v.admin.WhoAmI(ctx, b.addr); err == nil {
				return found{id, b}, nil
			}
		}
		return found{}, err
	})
	return f.Identity, f.at
}

// ownShareOnly reports whether the brokers would deny the visitor the state of the servers.
func (v *View) ownShareOnly(ctx context.Context) bool {
	id, _ := v.identity(ctx)
	return id.OwnShareOnly
}

// Rights lists the actions on a resource that the visitor may not take.
func (v *View) Rights(ctx context.Context, in *RightsQuery) (Rights, error) {
	id, at := v.identity(ctx)
	rights := Rights{OwnShareOnly: id.OwnShareOnly}
	if !id.Authorization || id.Super {
		return rights, nil
	}
	resource := in.Resource
	if resource == "Cluster" {
		r, err := v.registry(ctx)
		if err != nil {
			return rights, err
		}
		resource += ":" + r.cluster.BrokerAddrTable[at.name].Cluster
	} else if !strings.Contains(resource, ":") {
		if slices.Contains(id.CannotCreate, resource) {
			rights.Denied = List[string]{"Create"}
		}
		return rights, nil
	}
	return v.cached(ctx, rightsLifetime, keyOf("rights", resource), func(ctx context.Context) (Rights, error) {
		for _, action := range []string{"Pub", "Sub", "Create", "Update", "Delete"} {
			decision, err := v.admin.CheckAccess(ctx, at.addr, protocol.CheckAccessRequest{Action: action, Resource: resource})
			if err != nil {
				return rights, err
			}
			if !decision.Allowed {
				rights.Denied = append(rights.Denied, action)
			}
		}
		return rights, nil
	})
}
