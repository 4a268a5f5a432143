package main

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert" //nolint:depguard // require.EventuallyWithT takes an assert.CollectT
	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/embed"
)

// session runs commands against one NameServer.
type session struct {
	t       *testing.T
	program program
	namesrv string
}

// newSession returns a session with the first NameServer of n.
func (p program) newSession(t *testing.T, n *embed.Node) session {
	t.Helper()
	return p.sessionAt(t, n.NameServers()[0])
}

// sessionAt returns a session with the NameServer at an address.
func (p program) sessionAt(t *testing.T, namesrv string) session {
	t.Helper()
	return session{t, p, namesrv}
}

func (s session) run(words string, more ...string) (code int, stdout, stderr string) {
	s.t.Helper()
	return s.program.command(s.t, slices.Concat(strings.Fields(words), more, []string{"-n", s.namesrv})...)
}

func (s session) ok(words string, more ...string) string {
	s.t.Helper()
	code, stdout, stderr := s.run(words, more...)
	require.Equal(s.t, exitOK, code, "%s\n%s%s", words, stdout, stderr)
	return stdout
}

func (s session) object(words string) (v fields) {
	s.t.Helper()
	require.NoError(s.t, json.Unmarshal([]byte(s.ok(words+" -o json")), &v))
	return v
}

func (s session) rows(words string) (v []fields) {
	s.t.Helper()
	require.NoError(s.t, json.Unmarshal([]byte(s.ok(words+" -o json")), &v))
	return v
}

// failure returns the error object, which is the last line of standard error.
func (s session) failure(words string) (v fields) {
	s.t.Helper()
	code, stdout, stderr := s.run(words + " -o json")
	require.NotEqual(s.t, exitOK, code, "%s\n%s", words, stdout)
	for line := range strings.Lines(stderr) {
		require.NoError(s.t, json.Unmarshal([]byte(line), &v), stderr)
	}
	require.EqualValues(s.t, code, v["exit_status"])
	return v
}

// await repeats a command until it has the exit status and its output has all texts.
func (s session) await(status int, words string, texts ...string) (output string) {
	s.t.Helper()
	require.EventuallyWithT(s.t, func(t *assert.CollectT) {
		code, stdout, stderr := s.run(words)
		output = stdout + stderr
		require.Equal(t, status, code, output)
		for _, text := range texts {
			require.Contains(t, output, text)
		}
	}, time.Minute, 50*time.Millisecond, words)
	return output
}
