package access

import (
	"github.com/quorate/quorate/internal/acl"
	"github.com/quorate/quorate/protocol"
)

func init() {
	declared[protocol.CodeQuorateGetScaling] = query(cluster(acl.Get))
	declared[protocol.CodeQuorateListTopicUsage] = query(cluster(acl.Get))
	declared[protocol.CodeQuorateChangeScaling] = change(cluster(acl.Update))
}
