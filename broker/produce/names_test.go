package produce

import (
	"testing"

	"github.com/quorate/quorate/internal/testkit/nametest"
)

func TestNamesAreClassifiedAsReleased(t *testing.T) {
	nametest.Check(t, nametest.BrokerOnly, func(name string) bool { return brokerOnly([]byte(name)) })
}
