package access

import (
	"testing"

	"github.com/quorate/quorate/internal/testkit/nametest"
)

func TestNamesAreClassifiedAsReleased(t *testing.T) {
	nametest.Check(t, nametest.Holding, func(name string) bool { return holdingTopic([]byte(name)) })
	nametest.Check(t, nametest.Internal, func(name string) bool { return internalTopic([]byte(name)) })
}
