package main

import (
	"bytes"
	"context"
	"io"
	"testing"
)

// Program executes a command line, which begins with the program's name, and returns the exit status.
type Program func(ctx context.Context, args []string, stdout, stderr io.Writer) int

// Command runs one command line to its end.
func (p Program) Command(t *testing.T, words ...string) (code int, stdout, stderr string) {
	t.Helper()
	var out, err bytes.Buffer
	code = p(t.Context(), append([]string{"quorate"}, words...), &out, &err)
	return code, out.String(), err.String()
}
