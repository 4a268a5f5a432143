//go:build !linux

package cluster

import "errors"

func launchBinary(n *Node) (run, error) {
	n.cluster.Skip("test/process runs binaries only on Linux")
	return nil, errors.ErrUnsupported
}
