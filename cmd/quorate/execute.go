package main

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/quorate/quorate/cmd/quorate/internal/terminal"
)

// execute runs the command that words name and returns the exit status. All output passes through terminal.Writer, so that text
// from clients and servers cannot control the terminal.
func execute(ctx context.Context, words []string, stdout, stderr io.Writer) int {
	out, errOut := terminal.NewWriter(stdout), terminal.NewWriter(stderr)
	root := newRoot()
	root.SetOut(out)
	root.SetErr(errOut)
	registerCompleters(root)
	addCompletion(root)
	if cmd, _, err := root.Find(words); err == nil { // else Execute reports it
		words = expandProxyOptions(cmd, words)
		if cmd.Flag("secretKey") != nil {
			words = expandOptions(words, benchOptions)
		}
	}
	root.SetArgs(words)
	cmd, err := root.ExecuteContextC(ctx)
	if err = errors.Join(err, out.Flush(), errOut.Flush()); err == nil {
		return exitOK
	}
	if errors.Is(err, errReported) {
		return exitFailed
	}
	status := exitFailed
	if _, ok := errors.AsType[*usageError](err); ok {
		status = exitUsage
	}
	if wantsJSON(cmd) || !cmd.DisableFlagParsing && mentionsJSON(words) {
		_ = printJSONLine(errOut, errorFields(err, status)) // there is nowhere left to report this error
	} else {
		fmt.Fprintln(errOut, "quorate:", err)
	}
	return status
}
