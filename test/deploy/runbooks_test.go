//go:build deploy

package deploy

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// runbooks is the secured cluster of the deployment guide, with the topic, consumer group and user of its application.
type runbooks struct {
	site

	admin *host
}

func startRunbooks(t *testing.T) runbooks {
	s := newSite(t, "mq1", "mq2", "mq3")
	s.follow(shellBlocks(t, guide, "Three hosts with automatic failover")...)
	s.follow(shellBlocks(t, applicationsPage, "Connect applications")...)
	r := runbooks{s, s.hosts["mq1"]}
	r.admin.until("quorate cluster health")
	return r
}

// run follows a section, with each example value replaced by the one after it.
func (r runbooks) run(page, heading string, replacements ...string) (output string) {
	r.t.Helper()
	for _, block := range shellBlocks(r.t, "docs/operations/"+page, heading) {
		output += r.follow(strings.NewReplacer(replacements...).Replace(block))
	}
	r.t.Logf("%s:\n%s", heading, output)
	return output
}

func (r runbooks) requireStored(bodies ...string) {
	r.t.Helper()
	for _, body := range bodies {
		r.admin.until("quorate msg tail orders --from start --follow=false | grep -q $1", body)
	}
}

// TestRunbooks follows the pages that need neither further hosts nor load, on one cluster.
func TestRunbooks(t *testing.T) {
	t.Parallel()
	r := startRunbooks(t)
	r.keepResourcesInFiles()
	r.addTeam()
	r.findAndSkipMessages()
	r.resendDeadLetters()
	require.Contains(t, r.run("maintenance.md", "Switch the master"), "is drained")
	require.Contains(t, r.run("troubleshooting.md", "Write a bug report"), "with 12 server(s)")
	r.loseControllers()
	r.loseDisks()
	r.acceptLoss()
}

func (r runbooks) addTeam() {
	require.Regexp(r.t, `(?s)SEND_OK.*Topic:store-\*`, r.run("teams.md", "Add a team"))
	require.Equal(r.t, []string{"TOPIC", "KIND", "store-orders", "user"}, strings.Fields(r.admin.sh("quorate topic ls --all --context store")))
	out, listed := r.admin.try("quorate admin topicList -n mq1:8080 --context store")
	require.False(r.t, listed, out)
	require.Contains(r.t, out, "restrictTopicLists")
	r.admin.sh("quorate topic delete store-orders --yes --context store")
	r.run("quotas.md", "Limit storage")
}

func (r runbooks) keepResourcesInFiles() {
	require.Contains(r.t, r.run("resources.md", "Manage resources in files"), "applied 4 difference(s)")
	require.Contains(r.t, r.run("resources.md", "Find drift"), "no differences")
	r.admin.until("QUORATE_ACCESS_KEY=shipping QUORATE_SECRET_KEY=$(cat shipping.password) quorate msg send parcels first --message-group a")
	r.admin.sh("quorate topic update orders --queues 9; quorate topic create stray")
	drift := r.admin.sh("quorate cluster apply resources --exit-code --unlisted || echo exit code $?")
	require.Regexp(r.t, `(?s)update topic orders\s+queues: 9 -> 8.*unlisted topic stray.*exit code 3`, drift)
	r.admin.sh("quorate cluster apply resources")
}

func (r runbooks) findAndSkipMessages() {
	id := strings.Fields(r.admin.sh("quorate msg send orders poison --key order-1042 -b broker-a -q 3"))[2]
	r.admin.sh("quorate msg send orders behind -b broker-a -q 3")
	r.requireStored("behind")
	require.Regexp(r.t, `(?s)poison.*order-1042.*durability replicated`, r.run("find-message.md", "Find a message", "ID", id))

	r.admin.sh("quorate group reset billing --topic orders --to start --yes")
	require.Contains(r.t, r.run("offsets.md", "Find out why a consumer group is behind"), id+" key order-1042")
	require.Contains(r.t, r.run("offsets.md", "Skip a blocking message", "1500", "0", "1501", "1"), "poison")
	require.Regexp(r.t, `^[^\n]* behind\n$`, r.admin.sh("quorate msg consume orders --group billing --follow=false 2>/dev/null"))
	require.Regexp(r.t, `orders +broker-a +3 +2 +0 +2 `, r.run("offsets.md", "Reset offsets"))
	require.Contains(r.t, r.run("offsets.md", "Delete the offsets of one topic"), "deleted the offsets of group billing")
}

func (r runbooks) resendDeadLetters() {
	r.admin.sh("quorate topic create %DLQ%billing --queues 1; quorate topic create %RETRY%billing --queues 1")
	r.admin.until("quorate msg send %DLQ%billing failed -p RETRY_TOPIC=orders")
	r.admin.until("quorate msg dlq ls billing | grep failed")
	r.run("dead-letters.md", "Resend dead letters")
	r.admin.sh("grep -q failed dead-letters.jsonl")
	r.admin.until("quorate msg tail %RETRY%billing --from start --follow=false | grep failed")
}

func (r runbooks) loseControllers() {
	require.Regexp(r.t, `at mq\d:9877`, r.admin.sh("! quorate cluster controllers promote absent 2>&1"), "the context selects the Controllers")
	require.Contains(r.t, r.run("quorum-loss.md", "Recover from a lost majority"), "the cluster is healthy")
	r.admin.until("quorate msg send orders after-the-recovery")
	r.requireStored("poison", "after-the-recovery")
}

// loseDisks leaves only the broker of mq1, a replica, and then gives the others new disks.
func (r runbooks) loseDisks() {
	hosts := r.named("every host")
	if master(hosts) == 0 {
		r.admin.sh("quorate cluster switchover broker-a; quorate cluster switchover --resume broker-a")
		master(hosts)
	}
	r.admin.until("quorate cluster verify")
	for _, step := range []string{"systemctl kill --signal STOP quorate-broker", "systemctl kill --signal KILL quorate-broker; systemctl stop quorate-broker"} {
		for _, h := range hosts[1:] {
			h.sh(step)
		}
	}
	r.admin.until("quorate cluster replica-groups | grep -w no_master")
	require.Contains(r.t, r.run("quorum-loss.md", "Unclean elections"), "1 unclean elections")

	blocks := shellBlocks(r.t, "docs/operations/replace.md", "Replace a broker's disk")
	for _, h := range hosts[1:] {
		for i, block := range blocks[:len(blocks)-1] {
			if r.follow(strings.ReplaceAll(block, "mq2", h.name)); i == 0 {
				h.sh("rm -r /var/lib/quorate/*")
			}
		}
		r.admin.until("curl -fs $1:5557/in-sync && curl -fs $1:5558/ready", h.name)
	}
	r.follow(blocks[len(blocks)-1])
	r.admin.until("quorate msg send orders after-the-disks")
	r.requireStored("poison", "after-the-recovery", "after-the-disks")
}

// damageEveryCopy sends two messages to queue 5, runs stored, and then damages the first on every host.
func (r runbooks) damageEveryCopy(stored string) {
	r.admin.sh("quorate msg send orders doomed-body -b broker-a -q 5; quorate msg send orders survivor -b broker-a -q 5")
	r.admin.sh("head -c 1000000 /dev/zero | tr '\\0' x | quorate msg send padding - --count 20") // the newest 16 MiB are read from memory
	r.admin.until(stored)
	for _, h := range r.named("every host") {
		h.sh(`log=/var/lib/quorate/store/commitlog/00000000000000000000
			printf X | dd of=$log bs=1 conv=notrunc,fsync seek=$(head -c 1000000 $log | grep -abo doomed-body | cut -d: -f1)`)
	}
	r.admin.until("! quorate msg tail orders -b broker-a -q 5 --offset 0 --count 1 && quorate cluster health | grep 'good copy'")
}

func (r runbooks) acceptLoss() {
	r.damageEveryCopy("quorate cluster verify")
	require.Contains(r.t, r.run("repair.md", "Accept a loss"), "topic orders, queue 5")
	r.requireStored("survivor")
	r.admin.until("quorate cluster health")
}

// restoreRecordsByHand needs a backup.
func (r runbooks) restoreRecordsByHand() {
	r.damageEveryCopy("quorate cluster verify && quorate backup now")
	listed := r.admin.sh("quorate cluster accept-loss broker-a --dry-run")
	damaged := regexp.MustCompile(`offsets (\d+) to (\d+)`).FindStringSubmatch(listed)
	require.NotNil(r.t, damaged, listed)
	r.run("repair.md", "Restore records by hand", "12276", damaged[1], "15345", damaged[2])
	r.requireStored("doomed-body", "survivor")
	r.admin.until("quorate cluster health && quorate cluster verify")
}
