package manage

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/cmd/quorate/internal/cli"
	"github.com/quorate/quorate/embed/quoratetest"
)

func TestTailFiltersBySQL(t *testing.T) {
	c := newSession(t, quoratetest.Start(t, quoratetest.With(map[string]string{"enablePropertyFilter": "false"})))
	c.OK("topic create orders -q 1")
	c.OK("msg send orders small -p amount=5")
	c.OK("msg send orders large -p amount=50")
	const tail = "msg tail orders --from start -c 1 --sql "
	c.Await(cli.ExitFailed, tail+"amount>10", "enablePropertyFilter=true")
	c.OK("node config set broker-a enablePropertyFilter=true")
	require.Equal(t, "large", c.Object(tail + "amount>10")["body_text"])
	c.Await(cli.ExitUsage, tail+"amount!=10", "position 7")
	c.Await(cli.ExitUsage, tail+"amount>10 --tags a")
}
