package cli

import "github.com/spf13/cobra"

const ownShareKey = "own-share"

// OwnShare lets a team run a command, and those below it, on its own topics and consumer groups. See admin.Client.OwnShare.
func OwnShare(cmd *cobra.Command) *cobra.Command {
	if cmd.Annotations == nil {
		cmd.Annotations = map[string]string{}
	}
	cmd.Annotations[ownShareKey] = ""
	return cmd
}

func usesOwnShare(cmd *cobra.Command) bool {
	_, marked := cmd.Annotations[ownShareKey]
	return marked || cmd.HasParent() && usesOwnShare(cmd.Parent())
}
