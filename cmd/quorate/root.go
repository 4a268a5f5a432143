package main

import (
	"runtime"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/internal/buildinfo"
)

// newRoot builds the command tree.
func newRoot() *cobra.Command {
	var showVersion bool
	root := &cobra.Command{
		Use:     "quorate",
		Short:   "A RocketMQ-compatible message broker",
		Example: "  quorate standalone\n  quorate try\n  quorate topic ls -n 127.0.0.1:9876 -o json",
		Args:    cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			if showVersion {
				return printVersion(cmd, nil)
			}
			if len(args) == 0 {
				return cmd.Help()
			}
			return usagef("unknown command %q%s (quorate --help lists them)", args[0], near(cmd, args[0]))
		},
	}
	setUpRoot(root)
	root.Flags().BoolVar(&showVersion, "version", false, "print the version")
	controllers := newControllersCommand()
	controllers.AddCommand(newControllersRecover()) // reads a server's configuration
	addHelpGroup(root, "Run servers", newStandaloneCommand(), newNamesrvCommand(), newBrokerCommand(), newControllerCommand(), newProxyCommand(), newConsoleCommand())
	addHelpGroup(root, "Topics and messages", newTopicCommand(), newGroupCommand(), newMessageCommand())
	addHelpGroup(root, "Cluster administration", newClusterCommand(), newNodeCommand(), newACLCommand(), newKVCommand(), newAdminCommand())
	addHelpGroup(root, "Replication and failover", newHACommand(), controllers, newDrainCommand(), newAckCommand(), newEventCommand())
	addHelpGroup(root, "Configuration and storage", newConfigCommand(), newGenerateCommand(), newUpgradeCommand(), newStoreCommand())
	addHelpGroup(root, "Testing and diagnosis", newTryCommand(), newDoctorCommand(), newBenchCommand(), newDrillCommand(), newErrorsCommand())
	root.AddCommand(newReferenceCommand(), newVersion())
	return root
}

// addHelpGroup adds commands that the help lists under one title.
func addHelpGroup(root *cobra.Command, title string, commands ...*cobra.Command) {
	root.AddGroup(&cobra.Group{ID: title, Title: title + ":"})
	for _, cmd := range commands {
		cmd.GroupID = title
		root.AddCommand(cmd)
	}
}

// addCompletion adds cobra's command, which would print its help for a shell that it does not know and call that a success. Its
// scripts go where root writes at this moment.
func addCompletion(root *cobra.Command) {
	root.InitDefaultCompletionCmd("completion")
	for _, cmd := range root.Commands() {
		if cmd.Name() == "completion" {
			cmd.Args, cmd.RunE = cobra.ArbitraryArgs, noun("", "").RunE
			cmd.Short, cmd.Example = "Print a shell completion script", "  quorate completion bash"
			for _, shell := range cmd.Commands() {
				shell.Example = "  quorate completion " + shell.Name()
			}
		}
	}
}

func newVersion() *cobra.Command {
	return &cobra.Command{Use: "version", Short: "Print the version", Example: "  quorate version -o json", Args: cobra.NoArgs, RunE: printVersion}
}

func printVersion(cmd *cobra.Command, _ []string) error {
	return emit(cmd, fields{"version": version, "commit": orNull(buildinfo.Commit()), "go": runtime.Version(), "os": runtime.GOOS, "arch": runtime.GOARCH},
		"quorate %s (%s, %s/%s)", version, runtime.Version(), runtime.GOOS, runtime.GOARCH)
}
