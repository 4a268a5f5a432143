package access

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/internal/wire/request"
	"github.com/quorate/quorate/protocol"
)

// TestEveryRouteDeclaresAccess ensures that declared has every route of a broker.
func TestEveryMessagingRouteDeclaresFailover(t *testing.T) {
	for code, d := range declared {
		require.True(t, d.class != classMessaging || request.Declares(code), "add %v to internal/wire/request/request.go", code)
	}
	for _, code := range protocol.RequestCodes {
		require.True(t, !request.Declares(code) || Declares(code), "%v is in internal/wire/request/request.go, but no broker serves it", code)
	}
}
