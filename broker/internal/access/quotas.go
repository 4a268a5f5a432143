package access

import (
	"github.com/quorate/quorate/internal/acl"
	"github.com/quorate/quorate/protocol"
)

func init() {
	declared[protocol.CodeQuorateListQuotas] = query(cluster(acl.Get))
	declared[protocol.CodeQuorateSetQuota] = change(cluster(acl.Update))
	declared[protocol.CodeQuorateDeleteQuota] = change(cluster(acl.Update))
}
