package cli

import (
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// commandSynonyms and flagSynonyms are words that mean the same in every command. One of a row works wherever another does.
var (
	commandSynonyms = [][]string{{"ls", "list"}, {"delete", "rm", "remove"}, {"create", "add"}, {"show", "describe"}}
	flagSynonyms    = [][]string{{"undo", "resume"}, {"tag", "tags"}, {"count", "max"}, {"order", "orderly"}, {"keep-progress", "keep-offsets"}}
)

// Unify gives cmd and its descendants one vocabulary: the synonyms of their names and flags, and days in every duration.
func Unify(cmd *cobra.Command) {
	children := cmd.Commands()
	for _, row := range commandSynonyms {
		addAliases(children, row)
	}
	for _, child := range children {
		Unify(child)
	}
	flags := cmd.Flags()
	for _, row := range flagSynonyms {
		addFlagSynonyms(flags, row)
	}
	flags.VisitAll(func(f *pflag.Flag) {
		if f.Value.Type() != "duration" {
			return
		}
		f.Value = daysValue{f.Value}
		if f.DefValue == "0s" {
			f.DefValue = "0" // help omits this default, and recognizes "0s" only for pflag's own type
		}
	})
}

func addAliases(siblings []*cobra.Command, row []string) {
	var owner *cobra.Command
	var free []string
	for _, word := range row {
		i := slices.IndexFunc(siblings, func(c *cobra.Command) bool { return c.Name() == word || c.HasAlias(word) })
		if i < 0 {
			free = append(free, word)
		} else if owner == nil {
			owner = siblings[i]
		}
	}
	if owner == nil && row[0] == "show" { // a noun without `show` describes itself with `status`
		if i := slices.IndexFunc(siblings, func(c *cobra.Command) bool { return c.Name() == "status" || c.HasAlias("status") }); i >= 0 {
			owner = siblings[i]
		}
	}
	if owner != nil {
		owner.Aliases = append(owner.Aliases, free...)
	}
}

func addFlagSynonyms(flags *pflag.FlagSet, row []string) {
	i := slices.IndexFunc(row, func(name string) bool { return flags.Lookup(name) != nil })
	if i < 0 {
		return
	}
	flag := flags.Lookup(row[i])
	for _, synonym := range row {
		if flags.Lookup(synonym) != nil {
			continue
		}
		flag.Usage += " (also --" + synonym + ")"
		normalize := flags.GetNormalizeFunc()
		flags.SetNormalizeFunc(func(f *pflag.FlagSet, name string) pflag.NormalizedName {
			if name == synonym {
				name = row[i]
			}
			return normalize(f, name)
		})
	}
}

// daysValue is a duration flag that also accepts days.
type daysValue struct{ pflag.Value }

func (v daysValue) Set(text string) error {
	d, err := ParseDuration(text)
	if err != nil {
		return err
	}
	return v.Value.Set(d.String())
}
