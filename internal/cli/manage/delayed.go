package manage

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/internal/admin"
	"github.com/quorate/quorate/internal/cli"
	"github.com/quorate/quorate/internal/protocol"
)

func newMessageDelayed() *cobra.Command {
	var timers bool
	var topic string
	var count int
	command := &cobra.Command{
		Use: "delayed [REPLICA-GROUP|ADDRESS]", Short: "Show pending delayed messages by delay level, and timer messages", Args: cobra.MaximumNArgs(1),
		Example: "  quorate msg delayed broker-a\n  quorate msg delayed broker-a --timers --topic orders",
		RunE: func(cmd *cobra.Command, args []string) error {
			if timers || topic != "" || cmd.Flags().Changed("count") {
				return listTimers(cmd, args, topic, count)
			}
			return summarizeDelayed(cmd, args)
		},
	}
	f := command.Flags()
	f.BoolVar(&timers, "timers", false, "list timer messages in delivery order instead of the summary")
	f.StringVar(&topic, "topic", "", "list only the timers of this topic; implies --timers")
	f.IntVarP(&count, "count", "c", 100, "list at most this many timers; implies --timers")
	return command
}

func summarizeDelayed(cmd *cobra.Command, args []string) error {
	return onBroker(cmd, args, func(ctx context.Context, a *admin.Client, addr string) error {
		runtime, err := a.Runtime(ctx, addr)
		if admin.Is(err, protocol.NoPermission) {
			cli.Note(cmd, "showing only timers: delay levels have no count per topic, so they need Get on the cluster")
		} else if err != nil {
			return err
		}
		t := cli.NewTable("level", "waiting", "next due", "state")
		for level := 1; ; level++ {
			told, ok := runtime["scheduleMessageOffset_"+strconv.Itoa(level)]
			if !ok {
				break
			}
			var next, end int64
			if _, err := fmt.Sscanf(told, "%d,%d", &next, &end); err != nil {
				return fmt.Errorf("invalid offsets for delay level %d: %q: %w", level, told, err)
			}
			if next >= end {
				continue
			}
			due, at, state := dueText(runtime["scheduleMessageDue_"+strconv.Itoa(level)], time.Now())
			t.Add(level, end-next, at, state).With(cli.Fields{"next_due_rfc3339": cli.RFC3339(due)})
		}
		if err := addTimerSummary(ctx, a, addr, t); err != nil {
			return err
		}
		if t.Empty() && !cli.WantsJSON(cmd) && runtime == nil {
			return cli.Say(cmd, "no pending timers at %s", addr)
		} else if t.Empty() && !cli.WantsJSON(cmd) {
			return cli.Say(cmd, "no delayed messages at %s", addr)
		}
		return t.Print(cmd)
	})
}

// dueText says when something is due that a broker tells in ms; RocketMQ's does not.
func dueText(ms string, now time.Time) (dueMillis int64, at, state string) {
	n, err := strconv.ParseInt(ms, 10, 64)
	if err != nil {
		return 0, "-", "-"
	}
	due := time.UnixMilli(n)
	state = "in " + due.Sub(now).Round(time.Second).String()
	if due.Before(now) {
		state = "overdue for " + now.Sub(due).Round(time.Second).String()
	}
	return n, due.Format(time.DateTime), state
}
