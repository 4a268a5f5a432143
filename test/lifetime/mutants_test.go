package lifetime

import (
	"cmp"
	"encoding/json"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

var mutantsFlag = flag.Bool("mutants", false, "build the product with each fix undone, and require TestLifetime to fail")

// Within how many seeds a mutant must be caught. -growing runs three in eight.
const (
	mutantSeeds        = "200"
	growingMutantSeeds = "400"
	sickMutantSeeds    = 200
)

// edit replaces text in a file of the product.
type edit struct{ file, old, new string }

// mutants undo one fix each.
var mutants = map[string]edit{
	"queue ends":              {"internal/store/floors.go", "return end, begin > 0 && last <= begin", "return end, begin < 0 && last <= begin"},
	"log identity":            {"internal/broker/role/logid/verify.go", "\tif g.empty() {", "\tif true {"},
	"proof of leadership":     {"internal/broker/core/write/proof.go", "return p.cfg.StillLeads != nil && term.EarlyElection()", "return false && term.EarlyElection()"},
	"ordered deletions":       {"internal/broker/deletions.go", "{ return b.authority == nil && b.role.Replica() }", "{ return true }"},
	"live state in retention": {"internal/broker/retention.go", "case forced || err != nil || n == 0:", "case true:"},
	"reserve for retention":   {"internal/broker/retention.go", "return b.store.Reserve(sum)", "return nil"},
	"open orderly message":    {"internal/broker/messaging/pop/orderly.go", "}); count <= 0 {", "}); count <= batchMax {"},
	"refused orderly pop":     {"internal/broker/messaging/pop/orderly.go", "d.VisibleAt, d.Suspend = popTime, true", "d.Suspend = false"},

	"copy of static mappings": {"internal/broker/topic/static.go", "return c, c.Mapping.Validate()", "return c.withoutMapping(), nil"},
	"copy of lite positions":  {lightScanFile, "return take(Change{Kind: SetPosition,", "return true || take(Change{Kind: SetPosition,"},
	"copy of lite heads":      {lightScanFile, "return take(Change{Kind: SetEnd,", "return true || take(Change{Kind: SetEnd,"},

	"purge hides":           {"internal/broker/topic/purged.go", "return t.state.Purged[name], maxAge", "return p, maxAge"},
	"purge spares the rest": {"internal/broker/purge.go", "case p != nil && p.Before > 0:", "case p != nil && p.Before < 0:"},

	"copy of quotas":            {"internal/broker/states.go", "table: &metasync.Source{Request: &protocol.ListQuotasRequest{}, Paged: true, Optional: true, Table: b.quotas},", ""},
	"replicated quota change":   {"internal/broker/access/quota/handlers.go", "return old, changed, h.Master.Replicate(ctx, false)", "return old, changed, nil"},
	"copy of the scaling state": {"internal/broker/operate/scaling/keeper.go", "return nil, k.commit(&status.State)", "return nil, nil"},
	"replicated scaling change": {"internal/broker/operate/scaling/keeper.go", "k.Master.Replicate(ctx, true); err != nil", "ctx.Err(); err != nil"},
}

// unaskedDeletion has retention delete the first CommitLog file without a cause. The messages that it loses look expired.
var unaskedDeletion = edit{"internal/store/retention.go", "decide(now, use.most(), manual)", `decide(now, use.most(), manual)
	if w.reason == "" && s.log.Begin() == 0 { w.reason = "unasked" }`}

// growingMutants need a second replica group.
var growingMutants = map[string]edit{
	"sends to a retiring group":  {"internal/broker/core/sendgate/sendgate.go", "s.Mode == protocol.ScalingRetiring || ", ""},
	"retry at a retiring group":  {"internal/broker/core/sendgate/sendgate.go", "return r.retries", "return r.sends"},
	"retirement awaits timers":   {"internal/broker/operate/scaling/waits.go", "if timers > 0 {", "if timers < 0 {"},
	"retirement awaits delays":   {"internal/broker/operate/scaling/waits.go", "if delayed > 0 {", "if delayed < 0 {"},
	"retirement awaits backlogs": {"internal/broker/operate/scaling/waits.go", "waits = append(waits, k.lagWaits(groups, c.Name, k.ends(c))...)", ""},
	"retirement awaits commits":  {"internal/broker/operate/scaling/waits.go", "case n > 0:", "case n < 0:"},
	"pause awaits consumers":     {"internal/broker/operate/scaling/pause.go", "(p.Reverted || k.caughtUp(", "(true || k.caughtUp("},
	"pause awaits routes":        {"internal/broker/operate/scaling/state.go", "routeLifetime = 40 * time.Second", "routeLifetime = time.Second"},
	"pause awaits other groups":  {"internal/broker/operate/scaling/pause.go", "!paused || p.Ready && peer.status.Replicated {", "!paused || p.Ready || true {"},
}

// mirrorMutants need a second site.
var mirrorMutants = map[string]edit{
	"append at the queue's end":   {"internal/broker/operate/mirrortarget/append.go", "if next != h.From {", "if next < 0 {"},
	"inventory of stopped groups": {"internal/cluster/inventory/inventory.go", "return Complete(ctx, c, registered)", "return registered, nil"},
}

const (
	lightScanFile = "internal/store/lmq/scan.go"
	catalogFile   = "internal/broker/backup/tier/catalog.go"
	sweepFile     = "internal/broker/backup/tier/sweep.go"
)

// bucketMutants need a bucket. Some undo several safeguards that stand in for each other.
var bucketMutants = map[string][]edit{
	"catalog fencing": {
		{catalogFile, "t.deps.Store.Dispatched().Wait(ctx, end); err != nil", "ctx.Err(); err != nil"},
		{catalogFile, "end = result.Appended.End", `end = result.Appended.End
			t.applying.Lock()
			early := t.catalog.Load().Clone()
			early.Apply(change, end)
			t.catalog.Store(early)
			t.applying.Unlock()`},
		{sweepFile, "return m.deps.Broker.Prove(ctx)", "return nil"},
	},
	"retention awaits the archive": {
		{"internal/broker/backup/tier/missing.go", "if t.unarchived() < end {", "if false {"},
	},
	"check before a local deletion": {{"internal/broker/backup/tier/missing.go", "if f == nil || !t.cfg.On() {", "if true {"}},
	"restore points hold objects":   {{sweepFile, "needed := m == nil || lists(m, o.Name)", "needed := m == nil"}},
	"mark of a drill":               {{"internal/objectstore/backupformat/restore.go", "r.LogEnd, r.Drill; r.Drill {", "r.LogEnd, false; false {"}},
	"superseded piece goes last": {{"internal/broker/backup/tier/backup.go", "\t\t\tif err := m.put(ctx, backupAttempts, p.Name(),", `for _, old := range replaced { _ = m.bucket.Delete(ctx, old.Name()) }
			if err := m.put(ctx, backupAttempts, p.Name(),`}},
	"repair of lost pieces":        {{sweepFile, "s.repairLog(ctx), ", ""}},
	"generation of a restore":      {{"internal/broker/backup/tier/claim.go", "case other == w || other.Before(w):", "case other == w || other.Before(w) || other.Generation() > w.Generation():"}},
	"empty store on a used prefix": {{"internal/broker/backup/tier/tier.go", "case len(all) > 0:", "case len(all) < 0:"}},
	"retention of a topic":         {{"internal/broker/backup/tier/retention.go", "hours := m.retention(c, name)\n", "hours := m.live.Load().ReservedHours\n"}},
}

// sickMutants undo a mechanism that withstands one faulty host. TestSickHost must catch each with the faults named here.
var sickMutants = map[string]struct {
	faults string
	edits  []edit
}{
	"hand-over":            {"cut-replicas,slow-disk", []edit{{"internal/controller/lead/relief.go", "if h.better(g, now, 0) == 0 {", "if h.better(g, now, 0) >= 0 {"}}},
	"checksums of records": {"log-bit,log-rot", []edit{{"internal/store/logsum/table.go", "if p, i := &c.page, c.index+1;", "if offset >= 0 { return 0, true } else if p, i := &c.page, c.index+1;"}}},
	"checksums of offsets": {"offsets", []edit{{"internal/store/filesum/filesum.go", "return duplicate, damaged, nil", "return content, unprotected, err"}}},
	"repair from a peer":   {"log-rot,queue", []edit{{"internal/broker/repair.go", "Automatic: b.cfg.AutoRepair,", "Automatic: false,"}}},
	"refill":               {"shared-disk", []edit{{"internal/broker/refill.go", "Fetch: b.cfg.AutoRepair,", "Fetch: false,"}}},
	"rejoin":               {"absence,log-tail", []edit{{"internal/broker/member.go", "return c.AutoRepair && controller.Enabled", "return false && controller.Enabled"}}},
}

// ordinaryMutants make a defence against a rare fault act in an ordinary event. TestOrdinaryLife must catch each with one rule.
var ordinaryMutants = map[string]struct {
	rule string
	edit edit
}{
	"wait only for files that fit": {deliveryRule, edit{"internal/broker/heal/refill/refill.go", "case !fits || !k.deps.Fetch", "case !k.deps.Fetch"}},
	"power cut without a loss":     {positionRule, edit{"internal/broker/heal/losttail/losttail.go", "r.PowerLoss && (!r.FlushedReads ||", "r.PowerLoss && (true ||"}},
	"full disks take turns":        {electionRule, edit{"internal/broker/heal/health/health.go", "p := m.deps.Store.DiskPressure()", "p := m.deps.Store.DiskPressure(); p.Near = false"}},
	"broadcasters hold no file":    {unreadRule, edit{"internal/broker/messaging/unread/positions.go", "if _, next := p.At(id); next >= 0 {", "if _, next := p.At(id); false {"}},
	"traces hold their file":       {refusalRule, edit{"internal/broker/messaging/unread/unread.go", "|| s.Topics.System(name) ", ""}},
	"offsets before a switchover":  {repeatRule, edit{"internal/broker/role/authority/drain.go", "due := k.term != nil && k.introduces()", "due := false"}},
}

// joinMutants let a replica into the SyncStateSet without its copy of one state. The periodic copy follows too soon for TestLifetime,
// so each names the test of package broker that must fail.
var joinMutants = map[string]string{
	"users":      "TestDerivedStates/users/late_replica",
	"queue ends": "TestAReplicaDoesNotJoinWithoutTheQueueEnds",
	"archive":    "TestAReplicaDoesNotJoinWithoutTheCatalog",
}

// Without -mutants, this only checks that the edits still apply.
func TestUndoneFixesAreCaught(t *testing.T) {
	for name, e := range mutants {
		t.Run(name, func(t *testing.T) { requireCaught(t, []edit{e}, "-seeds", mutantSeeds) })
	}
	t.Run("unasked deletion", func(t *testing.T) {
		if rule := requireCaught(t, []edit{unaskedDeletion}, "-seeds", mutantSeeds); *mutantsFlag {
			require.Equal(t, strconv.Quote(deletionRule), rule)
		}
	})
	for name, e := range growingMutants {
		t.Run(name, func(t *testing.T) { requireCaught(t, []edit{e}, "-seeds", growingMutantSeeds, "-growing") })
	}
	for name, e := range mirrorMutants {
		t.Run(name, func(t *testing.T) { requireCaught(t, []edit{e}, "-seeds", mutantSeeds, "-mirror") })
	}
	for name, edits := range bucketMutants {
		t.Run(name, func(t *testing.T) { requireCaught(t, edits, "-seeds", mutantSeeds, "-bucket") })
	}
	for name, m := range ordinaryMutants {
		t.Run(name, func(t *testing.T) {
			if rule := requireCaught(t, []edit{m.edit}, "-run=^TestOrdinaryLife$", "-seeds", mutantSeeds); *mutantsFlag {
				require.Equal(t, strconv.Quote(m.rule), rule)
			}
		})
	}
	for state, test := range joinMutants {
		t.Run("join copies "+state, func(t *testing.T) { requireJoinCaught(t, state, test) })
	}
	for name, m := range sickMutants {
		t.Run(name, func(t *testing.T) {
			seeds := strconv.Itoa(sickMutantSeeds / (1 + strings.Count(m.faults, ",")))
			requireCaught(t, m.edits, "-run=^TestSickHost$", "-sick", m.faults, "-sickseeds", seeds)
		})
	}
}

// requireCaught returns the first broken rule in quotes, or "" without -mutants.
func requireCaught(t *testing.T, edits []edit, flags ...string) (rule string) {
	t.Helper()
	overlay := writeOverlay(t, edits)
	if !*mutantsFlag {
		return ""
	}
	args := append([]string{"test", "-overlay", overlay, "-vet=off", "-count=1", "-timeout=1h", "-run=^TestLifetime$", ".", "-reduce", "0"}, flags...) // a later -run wins
	output, err := exec.CommandContext(t.Context(), "go", args...).CombinedOutput()
	require.Error(t, err, "%s passes", flags)
	caught := regexp.MustCompile(`(?s)VIOLATION of (".*?").*?-replay (\d+)`).FindSubmatch(output)
	require.NotNil(t, caught, "%s", output)
	t.Logf("seed %s breaks %s", caught[2], caught[1])
	return string(caught[1])
}

func requireJoinCaught(t *testing.T, state, name string) {
	t.Helper()
	const join = "err = errors.Join(err, d.copier.Sync(ctx))"
	overlay := writeOverlay(t, []edit{{"internal/broker/derived.go", join, "if d.name != " + strconv.Quote(state) + " { " + join + " }"}})
	if !*mutantsFlag {
		return
	}
	output, err := exec.CommandContext(t.Context(), "go", "test", "-overlay", overlay, "-vet=off", "-count=1", "-run", name, "../../internal/broker").CombinedOutput()
	require.Error(t, err, "%s passes", name)
	require.Contains(t, string(output), "--- FAIL: "+name)
}

// writeOverlay returns a file for go test -overlay.
func writeOverlay(t *testing.T, edits []edit) string {
	t.Helper()
	replaced := map[string]string{}
	for _, e := range edits {
		original, err := filepath.Abs(filepath.Join("..", "..", e.file))
		require.NoError(t, err)
		source, err := os.ReadFile(cmp.Or(replaced[original], original))
		require.NoError(t, err)
		require.Equal(t, 1, strings.Count(string(source), e.old), "%s has changed: update the mutant, which replaces %q", e.file, e.old)
		replaced[original] = filepath.Join(t.TempDir(), "mutant.go")
		require.NoError(t, os.WriteFile(replaced[original], []byte(strings.Replace(string(source), e.old, e.new, 1)), 0o600))
	}
	overlay := filepath.Join(t.TempDir(), "overlay.json")
	text, err := json.Marshal(map[string]any{"Replace": replaced})
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(overlay, text, 0o600))
	return overlay
}
