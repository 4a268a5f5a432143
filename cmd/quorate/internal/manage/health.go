package manage

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/admin"
	"github.com/quorate/quorate/cmd/quorate/internal/cli"
)

func newClusterHealth() *cobra.Command {
	return &cobra.Command{
		Use: "health", Short: "Report missing or unhealthy servers (exit 1 if any), and stuck consumers", Args: cli.Args(0, ""),
		Long: "Check all brokers and Controllers, and compare the NameServers. If those differ, the command waits 12 s for changes to spread.\n" +
			"A backup that fails or is overdue is a problem. Stuck consumer groups, outdated address lists, certificates that expire within\n" +
			"30 days, retentions without tieredStoreUrl and checks that were denied are warnings that leave the exit code at 0.\n" +
			"The text output begins with the time at which each broker last finished its scrub.",
		Example: "  quorate cluster health -n 127.0.0.1:9876",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return cli.WithAdmin(cmd, func(ctx context.Context, a *admin.Client) error {
				report, err := a.CheckHealth(ctx)
				if err != nil {
					return err
				}
				return printHealth(cmd, report)
			})
		},
	}
}

func printHealth(cmd *cobra.Command, report admin.HealthReport) error {
	if err := printScrubs(cmd, report.Scrubs); err != nil {
		return err
	}
	t, all := cli.NewTable("severity", "where", "what", "remedy"), append(report.Problems, report.Notices...)
	for i, p := range all {
		severity := "warning"
		if p.Stops {
			severity = "error"
		}
		t.Add(severity, p.Where, p.What, p.Remedy).With(cli.Fields{"unhealthy": i < len(report.Problems)})
	}
	if len(all) > 0 || cli.WantsJSON(cmd) {
		if err := t.Print(cmd); err != nil {
			return err
		}
	}
	switch {
	case len(report.Problems) > 0:
		if !cli.WantsJSON(cmd) { // a row with the severity warning may or may not fail the check
			cli.Note(cmd, "the check failed because of the first %d row(s)", len(report.Problems))
		}
		return cli.ErrReported
	case cli.WantsJSON(cmd):
		return nil
	case report.ControllersDenied:
		return cli.Say(cmd, "no problem was found, but the check is incomplete without access to the Controllers")
	}
	return cli.Say(cmd, "the cluster is healthy%s", cli.Only(len(all) > 0, ", apart from these warnings"))
}

// printScrubs prints nothing as JSON, where an empty array means that there is nothing to report.
func printScrubs(cmd *cobra.Command, scrubs []admin.Scrub) error {
	if len(scrubs) == 0 || cli.WantsJSON(cmd) {
		return nil
	}
	t := cli.NewTable("broker", "address", "last scrub")
	for _, s := range scrubs {
		finished := "none yet"
		if !s.Finished.IsZero() {
			finished = cli.Millis(s.Finished.UnixMilli())
		}
		t.Add(s.BrokerName, s.Addr, finished+cli.Only(s.Off, " (turned off)"))
	}
	if err := t.Print(cmd); err != nil {
		return err
	}
	return cli.Say(cmd, "")
}
