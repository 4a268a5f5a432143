package manage

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/internal/admin"
	"github.com/quorate/quorate/internal/cli"
	"github.com/quorate/quorate/internal/conf/units"
)

// NewBackupCommand lacks the subcommands that read a broker's configuration; package serve has them.
func NewBackupCommand() *cobra.Command {
	return cli.Noun("backup", "Check and restore backups and archives on object storage", newTierStatus(), newBackupNow(), newBackupAcceptLoss())
}

func newTierStatus() *cobra.Command {
	cmd := &cobra.Command{
		Use: "status", Short: "Show the backup and the archive of each replica group", Args: cli.Args(0, ""),
		Long: "Show what each master reports. Everything that was confirmed before the backup time is in the bucket. UNARCHIVED is the size of\n" +
			"the closed CommitLog files that wait for the archive. OLDEST RESTORE POINT is the oldest one that had all its objects at the\n" +
			"master's last check. The exit code is 0 even if a row has an error; quorate cluster health is the check.",
		Example: "  quorate backup status\n  quorate backup status -o json",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return cli.WithAdmin(cmd, func(ctx context.Context, a *admin.Client) error {
				topology, err := a.Topology(ctx)
				if err != nil {
					return err
				}
				if err := printTiers(cmd, a.Tiers(ctx, topology.Groups)); err != nil || len(topology.Groups) > 0 {
					return err
				}
				return errNoGroups
			})
		},
	}
	cli.AddTargetFlag(cmd)
	return cmd
}

func printTiers(cmd *cobra.Command, tiers []admin.GroupTier) error {
	if cli.WantsJSON(cmd) {
		return cli.PrintJSON(cmd.OutOrStdout(), tiers)
	}
	t := cli.NewTable("broker", "state", "backup time", "unarchived", "objects", "size", "url", "error", "oldest restore point")
	for _, g := range tiers {
		if g.URL == "" {
			t.Add(g.BrokerName, g.State, nil, nil, nil, nil, nil, g.Error, nil)
			continue
		}
		backup := cli.Millis(g.BackupTime)
		if g.BackupIntervalMillis == 0 {
			backup = "off"
		}
		t.Add(g.BrokerName, g.State, backup, units.FormatSize(g.UnarchivedBytes), g.Objects, units.FormatSize(g.Bytes), g.URL, cli.OrDash(g.Error),
			cli.Millis(g.OldestRestorePoint))
		for warning := range strings.Lines(g.Warnings) {
			cli.Note(cmd, "warning: %s: %s", g.BrokerName, strings.TrimSpace(warning))
		}
	}
	return t.Print(cmd)
}
