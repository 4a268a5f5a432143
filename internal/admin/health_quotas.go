package admin

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"

	"github.com/quorate/quorate/internal/conf/units"
)

// QuotaNotices reports the limits of stored bytes that are nearly reached, and those that do not protect the teams from each other,
// because the master's disk is smaller.
func (g *ReplicaGroup) QuotaNotices() (all []Problem) {
	i := slices.IndexFunc(g.Members, func(m *Member) bool { return m.RouteID == MasterID && m.Runtime != nil })
	if i < 0 {
		return nil
	}
	m := g.Members[i]
	if full := m.Runtime["quotasNearlyFull"]; full != "" {
		all = append(all, Problem{
			g.Name, "sends are refused at the limit of stored bytes, and these quotas have used 90 % or more: " + full,
			"see quorate quota ls; raise --stored-bytes with quorate quota set, or wait until older messages expire", false,
		})
	}
	promised, badSum := strconv.ParseInt(m.Runtime["quotaStoredBytes"], 10, 64)
	disk, badSize := strconv.ParseInt(m.Runtime["commitLogDiskBytes"], 10, 64)
	if usable := int64(float64(disk) * m.diskLimitPercent() / 100); cmp.Or(badSum, badSize) == nil && disk > 0 && promised > usable {
		all = append(all, Problem{
			g.Name, fmt.Sprintf("the quotas allow %s of stored messages, but the disk holds %s below diskMaxUsedSpaceRatio", units.FormatSize(promised), units.FormatSize(usable)),
			"lower --stored-bytes with quorate quota set, or add disk space", false,
		})
	}
	return all
}
