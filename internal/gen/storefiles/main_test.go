package main

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestDocumentIsUpToDate(t *testing.T) {
	const name = "../../../docs/development/formats/store-directories.md"
	want, err := updated(name)
	require.NoError(t, err)
	got, err := os.ReadFile(name)
	require.NoError(t, err)
	require.Equal(t, want, string(got), "run make gen")
}
