//go:build !linux

package cluster

import (
	"errors"

	"github.com/quorate/quorate/internal/testkit/lacking"
)

func launchBinary(n *Node) (run, error) {
	lacking.Skip(n.cluster, "test/process runs binaries only on Linux")
	return nil, errors.ErrUnsupported
}
