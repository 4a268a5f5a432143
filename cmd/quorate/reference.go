package main

import (
	_ "embed"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/cmd/quorate/internal/cli"
	"github.com/quorate/quorate/cmd/quorate/mqadmin"
)

//go:embed reference.md
var referenceIntroduction string

// newReferenceCommand prints docs/cli.md.
func newReferenceCommand() *cobra.Command {
	return &cobra.Command{
		Use: "cli-reference", Hidden: true, Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			_, err := io.WriteString(cmd.OutOrStdout(), cliReference(cmd.Root()))
			return err
		},
	}
}

func cliReference(root *cobra.Command) string {
	var index, pages strings.Builder
	for _, group := range append(root.Groups(), &cobra.Group{Title: "Other"}) {
		title := strings.TrimSuffix(group.Title, ":")
		fmt.Fprintf(&pages, "\n## %s\n", title)
		for _, cmd := range root.Commands() {
			if cmd.GroupID == group.ID && cmd.IsAvailableCommand() {
				fmt.Fprintf(&index, "| [`%s`](#quorate-%[1]s) | %s |\n", cmd.Name(), cmd.Short)
				writeCommandReference(&pages, cmd)
			}
		}
	}
	pages.WriteString("\n## mqadmin commands\n\n`quorate admin help COMMAND` lists a command's options.\n\n| Example | Purpose |\n|---|---|\n")
	for _, c := range mqadmin.Reference() {
		fmt.Fprintf(&pages, "| `%s` | %s |\n", c.Example, c.Summary)
	}
	return referenceIntroduction + "\n## Commands\n\nA command's flags also apply to its subcommands.\n\n| Command | Purpose |\n|---|---|\n" + index.String() + pages.String()
}

func writeCommandReference(b *strings.Builder, cmd *cobra.Command) {
	fmt.Fprintf(b, "\n### %s\n\n%s.\n", cmd.CommandPath(), cmd.Short)
	text := "Usage: " + cmd.Parent().CommandPath() + " " + cmd.Use + cli.Only(cmd.HasAvailableSubCommands(), " COMMAND")
	if len(cmd.Aliases) > 0 {
		text += "\nAliases: " + strings.Join(cmd.Aliases, ", ")
	}
	if cmd.Long != "" {
		text += "\n\n" + strings.TrimSpace(cmd.Long)
	}
	if cmd.HasAvailableLocalFlags() {
		text += "\n\nFlags:\n" + strings.TrimRight(cmd.LocalFlags().FlagUsages(), "\n")
	}
	fmt.Fprintf(b, "\n```text\n%s\n\nExamples:\n%s\n```\n", text, cmd.Example)
	for _, child := range cmd.Commands() {
		if child.IsAvailableCommand() && cmd.Name() != "completion" {
			writeCommandReference(b, child)
		}
	}
}
