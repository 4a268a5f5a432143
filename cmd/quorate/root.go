package main

import (
	"fmt"
	"runtime"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/internal/base/buildinfo"
	"github.com/quorate/quorate/internal/cli"
	"github.com/quorate/quorate/internal/cli/check"
	"github.com/quorate/quorate/internal/cli/helmhook"
	"github.com/quorate/quorate/internal/cli/manage"
	"github.com/quorate/quorate/internal/cli/serve"
)

// newRoot builds the command tree.
func newRoot() *cobra.Command {
	var showVersion bool
	root := &cobra.Command{
		Use:     "quorate",
		Short:   "A RocketMQ-compatible message broker",
		Example: "  quorate standalone\n  quorate try\n  quorate topic ls -n 127.0.0.1:9876 -o json\n  source <(quorate completion bash)",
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
	cli.AddHelpGroup(root, "Run servers", serve.NewStandaloneCommand(), serve.NewNamesrvCommand(), serve.NewBrokerCommand(), serve.NewControllerCommand(), serve.NewProxyCommand(), serve.NewConsoleCommand())
	cli.AddHelpGroup(root, "Applications", cli.OwnShare(manage.NewTopicCommand()), cli.OwnShare(manage.NewGroupCommand()), cli.OwnShare(manage.NewMessageCommand()),
		manage.NewACLCommand(), manage.NewQuotaCommand())
	cli.AddHelpGroup(root, "Operations", manage.NewContextCommand(), manage.NewClusterCommand(), newBackup(), manage.NewMirrorCommand(), serve.NewConfigCommand(), newAdminCommand())
	cli.AddHelpGroup(root, "Diagnosis", check.NewTryCommand(), check.NewDebugCommand(), manage.NewStoreCommand())
	controllers, _, _ := root.Find([]string{"cluster", "controllers"})
	controllers.AddCommand(serve.NewControllersRecover()) // reads a server's configuration
	root.AddCommand(helmhook.NewCommand(), newReferenceCommand(), newVersion())
	hideHelpCommand(root)
	cli.Unify(root)
	return root
}

// hideHelpCommand keeps `help` out of the root's list of commands, where cobra prints it even if it is hidden.
func hideHelpCommand(root *cobra.Command) {
	help := root.HelpFunc()
	root.SetHelpFunc(func(cmd *cobra.Command, args []string) {
		for _, child := range cmd.Commands() {
			if child.Name() == "help" {
				cmd.RemoveCommand(child)
			}
		}
		help(cmd, args)
	})
}

func newBackup() *cobra.Command {
	backup := manage.NewBackupCommand()
	backup.AddCommand(serve.NewBackupList(), serve.NewBackupVerify(), serve.NewBackupRestore(), serve.NewBackupDrill()) // read a server's configuration
	backup.SuggestFor = []string{"restore", "archive", "tier"}
	return backup
}

// addCompletion adds cobra's command, which would print its help for a shell that it does not know and call that a success. Its
// scripts go where root writes at this moment.
func addCompletion(root *cobra.Command) {
	root.InitDefaultCompletionCmd("completion")
	for _, cmd := range root.Commands() {
		if cmd.Name() == "completion" {
			cmd.Args, cmd.RunE, cmd.Hidden = cobra.ArbitraryArgs, cli.Noun("", "").RunE, true
			cmd.Short, cmd.Example = "Print a shell completion script", "  quorate completion bash"
			for _, shell := range cmd.Commands() {
				shell.Example = "  quorate completion " + shell.Name()
			}
		}
	}
}

func newVersion() *cobra.Command {
	return &cobra.Command{Use: "version", Hidden: true, Short: "Print the version", Example: "  quorate version -o json", Args: cobra.NoArgs, RunE: printVersion}
}

func printVersion(cmd *cobra.Command, _ []string) error {
	commit, suffix := buildinfo.Commit(), ""
	if commit != "" {
		suffix = fmt.Sprintf(", commit %.12s", commit)
	}
	return cli.Emit(cmd, cli.Fields{"version": version, "commit": cli.OrNull(commit), "go": runtime.Version(), "os": runtime.GOOS, "arch": runtime.GOARCH},
		"quorate %s (%s, %s/%s%s)", version, runtime.Version(), runtime.GOOS, runtime.GOARCH, suffix)
}
