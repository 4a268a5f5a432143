package messaging

import (
	"testing"

	"github.com/quorate/quorate/internal/testkit/nametest"
)

func TestNamesAreClassifiedAsReleased(t *testing.T) {
	nametest.Check(t, nametest.Reserved, systemTopic)
}
