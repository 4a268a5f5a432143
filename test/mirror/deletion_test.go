package mirror_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/protocol"
)

func TestTopicThatIsRecreatedAtTheTargetIsCopiedAgain(t *testing.T) {
	onMirror(t, setup{}, func(t *testing.T, r *rig) {
		r.sendMany("m", 5)
		r.from.commit("g", 2)
		r.run()
		r.caughtUp()
		require.NoError(t, r.to.admin.DeleteTopic(t.Context(), "DefaultCluster", "T"))
		r.to.createTopic("T", 2)
		r.caughtUp()
		r.requireEqual("T", 0)
		require.EqualValues(t, 2, r.to.committed("g"))
	})
}

func TestGroupThatIsDeletedAtTheTargetIsCopiedAgain(t *testing.T) {
	onMirror(t, setup{}, func(t *testing.T, r *rig) {
		r.sendMany("m", 5)
		r.from.commit("g", 2)
		r.run()
		r.caughtUp()
		r.OK(r.to.Ask(0, &protocol.DeleteSubscriptionGroupRequest{GroupName: "g", CleanOffset: true}, nil))
		r.caughtUp()
		require.True(t, r.to.enabled("g"))
		require.EqualValues(t, 2, r.to.committed("g"))
	})
}
