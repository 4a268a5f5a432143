package manage

import (
	"github.com/spf13/cobra"

	"github.com/quorate/quorate/internal/cli"
)

// NewClusterCommand returns `quorate cluster`.
func NewClusterCommand() *cobra.Command {
	cmd := cli.Noun("cluster", "Check health, change settings, and roll, replace or retire servers")
	cmd.Example = "  quorate cluster health\n  quorate cluster config set fileReservedTime=168\n  quorate cluster switchover broker-a"
	cli.AddHelpGroup(cmd, "Inspect", newClusterHealth(), newClusterList(), newClusterGroups(), newClusterHA(), newClusterEvents(), newClusterVerify())
	cli.AddHelpGroup(cmd, "Configure", cli.OwnShare(newClusterApply()), cli.OwnShare(newClusterExport()), newClusterConfig(),
		newClusterBroker(), newClusterKV(), newClusterRotateKey(), newClusterSync())
	cli.AddHelpGroup(cmd, "Maintain", newClusterRoll(), newClusterSwitchover(), newNodeDrain(), newClusterReplace(), newNodeRetire())
	cli.AddHelpGroup(cmd, "Recover", newClusterOperation(), newClusterControllers(), newNodeForget(), newClusterAcceptLoss())
	cli.AddTargetFlag(cmd)
	return cmd
}
