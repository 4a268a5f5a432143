package main

import (
	"fmt"
	"runtime"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/cmd/quorate/internal/check"
	"github.com/quorate/quorate/cmd/quorate/internal/cli"
	"github.com/quorate/quorate/cmd/quorate/internal/helmhook"
	"github.com/quorate/quorate/cmd/quorate/internal/manage"
	"github.com/quorate/quorate/cmd/quorate/internal/serve"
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
			return cli.Usagef("unknown command %q%s (quorate --help lists them)", args[0], cli.Near(cmd, args[0]))
		},
	}
	cli.SetUpRoot(root)
	root.Flags().BoolVar(&showVersion, "version", false, "print the version")
	controllers := manage.NewControllersCommand()
	controllers.AddCommand(serve.NewControllersRecover()) // reads a server's configuration
	tier := newBackup()
	tier.Use, tier.Hidden = "tier", true // its name in release 0.3
	addHelpGroup(root, "Run servers", serve.NewStandaloneCommand(), serve.NewNamesrvCommand(), serve.NewBrokerCommand(), serve.NewControllerCommand(), serve.NewProxyCommand(), serve.NewConsoleCommand())
	addHelpGroup(root, "Topics and messages", manage.NewTopicCommand(), manage.NewGroupCommand(), manage.NewMessageCommand())
	addHelpGroup(root, "Cluster administration", manage.NewContextCommand(), manage.NewClusterCommand(), manage.NewNodeCommand(), manage.NewACLCommand(), manage.NewQuotaCommand(), manage.NewKVCommand(), newAdminCommand())
	addHelpGroup(root, "Replication and failover", manage.NewHACommand(), controllers, manage.NewMirrorCommand(), manage.NewDrainCommand(), manage.NewAckCommand(), manage.NewEventCommand())
	addHelpGroup(root, "Configuration and storage", serve.NewConfigCommand(), serve.NewGenerateCommand(), serve.NewUpgradeCommand(), manage.NewStoreCommand(), newBackup())
	addHelpGroup(root, "Testing and diagnosis", check.NewTryCommand(), check.NewDoctorCommand(), check.NewBenchCommand(), check.NewDrillCommand(), check.NewErrorsCommand())
	root.AddCommand(tier, helmhook.NewCommand(), newReferenceCommand(), newVersion())
	cli.Unify(root)
	return root
}

func newBackup() *cobra.Command {
	backup := manage.NewBackupCommand()
	backup.AddCommand(serve.NewBackupList(), serve.NewBackupVerify(), serve.NewBackupRestore(), serve.NewBackupDrill()) // read a server's configuration
	return backup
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
			cmd.Args, cmd.RunE = cobra.ArbitraryArgs, cli.Noun("", "").RunE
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
	commit, suffix := buildinfo.Commit(), ""
	if commit != "" {
		suffix = fmt.Sprintf(", commit %.12s", commit)
	}
	return cli.Emit(cmd, cli.Fields{"version": version, "commit": cli.OrNull(commit), "go": runtime.Version(), "os": runtime.GOOS, "arch": runtime.GOARCH},
		"quorate %s (%s, %s/%s%s)", version, runtime.Version(), runtime.GOOS, runtime.GOARCH, suffix)
}
