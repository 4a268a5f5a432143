package cli

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// nounExamplesMax is how many subcommands lend an example to their parent's help.
const nounExamplesMax = 3

// SetUpRoot gives root and its descendants -o, makes invalid flags usage errors, and leaves the printing of errors to ReportFailure.
func SetUpRoot(root *cobra.Command) {
	root.PersistentPreRunE = checkOutput
	root.SilenceErrors, root.SilenceUsage = true, true
	root.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		return Usagef("%s (%s --help lists the flags)", flagText(err), cmd.CommandPath())
	})
	root.PersistentFlags().StringP("output", "o", "table", "output format: table or json")
}

// Noun is a command that only groups others.
func Noun(use, short string, children ...*cobra.Command) *cobra.Command {
	cmd := &cobra.Command{
		Use: use, Short: short, Args: cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 {
				return Usagef("unknown command %q for %s%s (%s --help lists them)", args[0], cmd.CommandPath(), Near(cmd, args[0]), cmd.CommandPath())
			}
			return cmd.Help()
		},
	}
	cmd.AddCommand(children...)
	var examples []string
	for _, child := range children[:min(len(children), nounExamplesMax)] {
		first, _, _ := strings.Cut(child.Example, "\n")
		examples = append(examples, first)
	}
	cmd.Example = strings.Join(examples, "\n")
	return cmd
}

// Args is cobra's check of arguments, as a usage error.
func Args(n int, names string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, given []string) error {
		if len(given) != n {
			return Usagef("usage: %s %s", cmd.CommandPath(), names)
		}
		return nil
	}
}

// Near names the commands that a mistyped word may have meant.
func Near(cmd *cobra.Command, word string) string {
	cmd.SuggestionsMinimumDistance = 2 // as cobra's own message has it
	names := cmd.SuggestionsFor(word)
	if len(names) == 0 {
		return ""
	}
	return "; did you mean " + strings.Join(names, " or ") + "?"
}

// ExpandOptions replaces options with their long forms.
func ExpandOptions(words []string, long map[string]string) []string {
	words = slices.Clone(words)
	for i, word := range words {
		if option, _, _ := strings.Cut(word, "="); long[option] != "" {
			words[i] = long[option] + word[len(option):]
		}
	}
	return words
}

// AddHelpGroup adds commands that the parent's help lists under one title.
func AddHelpGroup(parent *cobra.Command, title string, commands ...*cobra.Command) {
	parent.AddGroup(&cobra.Group{ID: title, Title: title + ":"})
	for _, cmd := range commands {
		cmd.GroupID = title
		parent.AddCommand(cmd)
	}
}
