package admin

import (
	"cmp"
	"fmt"
	"strconv"

	"github.com/quorate/quorate/internal/conf/units"
)

// quotaWarnings reports limits of stored bytes that do not protect the teams from each other, because the disk is smaller.
func (m *Member) quotaWarnings(where string) []Problem {
	promised, badSum := strconv.ParseInt(m.Runtime["quotaStoredBytes"], 10, 64)
	disk, badSize := strconv.ParseInt(m.Runtime["commitLogDiskBytes"], 10, 64)
	usable := int64(float64(disk) * m.diskLimitPercent() / 100)
	if cmp.Or(badSum, badSize) != nil || disk == 0 || promised <= usable {
		return nil
	}
	return []Problem{{
		where, fmt.Sprintf("the quotas allow %s of stored messages, but the disk holds %s below diskMaxUsedSpaceRatio", units.FormatSize(promised), units.FormatSize(usable)),
		"lower --stored-bytes with quorate quota set, or add disk space", false,
	}}
}
