package main

import (
	"strconv"
	"strings"

	"github.com/spf13/cobra"
)

func newErrorsCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "errors [CODE]", Short: "Explain response codes", Args: cobra.MaximumNArgs(1),
		Example: "  quorate errors 17\n  quorate errors FLUSH_SLAVE_TIMEOUT",
		RunE: func(cmd *cobra.Command, args []string) error {
			t := newTable("code", "name", "means", "what to do")
			for _, a := range answers {
				if len(args) == 0 || args[0] == strconv.Itoa(int(a.code)) || strings.EqualFold(args[0], a.code.String()) {
					t.add(int32(a.code), a.code.String(), a.means, a.remedy)
				}
			}
			if t.empty() {
				return usagef("unknown response code %q (quorate errors lists the codes)", args[0])
			}
			return t.print(cmd)
		},
	}
	return cmd
}
