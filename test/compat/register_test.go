package compat

import (
	"context"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/test/javapeer"
)

func TestSingleTopicRegistrationKeepsRoutesAtAJavaNameServer(t *testing.T) {
	needsProduct(t)
	t.Parallel()
	peer := openJava(t, javapeer.V5)
	ctx, cancel := context.WithTimeout(t.Context(), bootTimeout)
	defer cancel()
	ns, err := peer.StartNameServerWith(ctx, filepath.Join(t.TempDir(), "ns"), map[string]string{"deleteTopicWithBrokerRegistration": "true"})
	require.NoError(t, err)
	t.Cleanup(func() { endServer(t, ns) })
	// Without periodic registration, a lost route stays lost.
	c := startOurBroker(t, ns.Addr, filepath.Join(t.TempDir(), "broker"), map[string]string{"enableSingleTopicRegister": "true", "forceRegister": "false"})
	waitRegistered(t, ns.Addr, c.brokerName)
	roundTrip(t, c)
	route, err := routeBody(t.Context(), ns.Addr, "TBW102")
	require.NoError(t, err)
	require.Contains(t, route, c.broker)
}
