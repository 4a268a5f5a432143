package manage

import (
	"cmp"
	"math"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/admin"
	"github.com/quorate/quorate/cmd/quorate/internal/cli"
)

// periodFlags are --begin and --end, which select messages by store time.
type periodFlags struct{ begin, end string }

func (p *periodFlags) add(cmd *cobra.Command) {
	cmd.Flags().StringVar(&p.begin, "begin", "", "only messages stored at or after this time")
	cmd.Flags().StringVar(&p.end, "end", "", "only messages stored at or before this time")
}

// limits returns the period, with count as the maximum number of results.
func (p *periodFlags) limits(count int32) (admin.QueryLimits, error) {
	begin, errBegin := parseMillis(p.begin, 0)
	end, errEnd := parseMillis(p.end, math.MaxInt64)
	return admin.QueryLimits{Max: count, Begin: begin, End: end}, cmp.Or(errBegin, errEnd)
}

func parseMillis(text string, fallback int64) (int64, error) {
	if text == "" {
		return fallback, nil
	}
	at, err := cli.ParseTime(text)
	return at.UnixMilli(), err
}
