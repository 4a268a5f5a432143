package access

import (
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/embed"
	"github.com/quorate/quorate/internal/node"
	"github.com/quorate/quorate/internal/protocol"
)

func TestManagingUsersAndRules(t *testing.T) {
	r := newRig(t)
	_, root := r.lone(brokerIn(t.TempDir(), secured("innerClientAuthenticationCredentials", inner(""))))
	u, operator := root.create("u", "allow pub topic:a*", "Allow Sub Group:g"), root.create("operator", "Allow Get,Update Cluster:*")
	root.create("u") // a repeat keeps the rules
	root.gets(protocol.NoPermission, &protocol.CreateUserRequest{Username: "u"}, protocol.UserInfo{Password: "other"})
	root.gets(protocol.NoPermission, &protocol.UpdateUserRequest{Username: "unknown"}, protocol.UserInfo{})
	root.gets(protocol.NoPermission, &protocol.DeleteUserRequest{Username: "inner"}, nil)
	root.gets(protocol.InvalidParameter, &protocol.UpdateUserRequest{Username: "u"}, protocol.UserInfo{UserStatus: "disabled"})
	root.gets(protocol.InvalidParameter, &protocol.CreateUserRequest{Username: "empty"}, protocol.UserInfo{})
	for _, rule := range []string{"Maybe Pub *", "Allow Publish *", "Allow Pub a", "Allow Pub Topic:a*b", "Allow Pub * 10.0.0.*"} {
		root.gets(protocol.InvalidParameter, &protocol.UpdateACLRequest{Subject: "User:u"}, policy("Deny All Topic:a*", rule))
	}
	require.Empty(t, root.must(&protocol.GetUserRequest{Username: "unknown"}, nil).Body)
	require.Equal(t, protocol.Identity{Authentication: true, Authorization: true, Username: "u", OwnShareOnly: true, CannotCreate: []string{"Topic", "Group"}},
		read[protocol.Identity](u, &protocol.WhoAmIRequest{}))

	check := &protocol.CheckAccessRequest{Username: "u", Action: "Pub", Resource: "Topic:abc"}
	decision := read[protocol.AccessDecision](u, check)
	require.True(t, decision.Allowed)
	require.Equal(t, &protocol.PolicyEntryInfo{Resource: "Topic:a*", Actions: []string{"Pub"}, Decision: "Allow"}, decision.Rule)
	operator.must(&protocol.UpdateACLRequest{Subject: "User:u"}, policy("Allow Sub Topic:a*"))
	require.Equal(t, protocol.AccessDecision{Reason: "no rule matches", SourceIP: "127.0.0.1"}, read[protocol.AccessDecision](operator, check))
	require.Len(t, r.logged("component=audit", "User:operator", "AUTH_UPDATE_ACL", `new="Custom rule Topic:a*=Allow [Sub]"`, "result=SUCCESS"), 1)
	require.Len(t, read[[]protocol.ACLInfo](root, &protocol.ListACLsRequest{ResourceFilter: "Group:"}), 1)
	root.must(&protocol.DeleteACLRequest{Subject: "User:u", Resource: "Topic:a*"}, nil)
	require.Len(t, read[protocol.ACLInfo](root, &protocol.GetACLRequest{Subject: "User:u"}).Policies[0].Entries, 1)

	operator.gets(protocol.NoPermission, &protocol.UpdateUserRequest{Username: "operator"}, protocol.UserInfo{UserType: " super"})
	operator.gets(protocol.NoPermission, &protocol.UpdateUserRequest{Username: "root"}, protocol.UserInfo{UserType: "Normal"})
	exported := read[protocol.AccountList](root, &protocol.ExportUsersRequest{After: "root"}).Accounts
	require.Equal(t, protocol.UserInfo{Username: "u", Password: secret("u"), UserType: "Normal", UserStatus: "enable"}, exported[0].User)
	require.Empty(t, read[protocol.UserInfo](root, &protocol.GetUserRequest{Username: "inner"}).Password)

	root.must(&protocol.DeleteUserRequest{Username: "u"}, nil)
	root.create("u")
	require.Empty(t, root.must(&protocol.GetACLRequest{Subject: "User:u"}, nil).Body, "rules are deleted with their user")
}

func TestSecretsAppearInNoLogDumpOrFile(t *testing.T) {
	r, dir := newRig(t), t.TempDir()
	b := brokerIn(dir, secured("innerClientAuthenticationCredentials", inner(""), "aclAlternateInnerCredentials", inner("2")))
	n, root := r.lone(b)
	root.create("u")
	root.with(secret("u"), "u").expect(unauthenticated, send("T")) // swapped keys
	root.gets(protocol.InvalidParameter, &protocol.CreateUserRequest{Username: "v"}, []byte(`{"password":`+canary))
	root.gets(protocol.NoPermission, &protocol.UpdateBrokerConfigRequest{}, []byte("innerClientAuthenticationCredentials="+inner("3")))
	root.must(&protocol.UpdateBrokerConfigRequest{}, []byte("fileReservedTime=59"))
	require.Len(t, r.logged("component=audit", "User:root", "fileReservedTime=59"), 1)
	require.Len(t, r.logged("component=audit", "access denied", "unknown user"), 1)
	require.NoError(t, node.PrintConfig(b, r, false, slog.New(slog.NewTextHandler(r, nil))))
	require.Len(t, r.logged("initAuthenticationUser=*"), 1)
	require.NoError(t, n.Stop())
	found := 0
	require.NoError(t, filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		content, err := os.ReadFile(path)
		require.Zero(t, strings.Count(string(content), canary), path)
		found += strings.Count(string(content), `"username":"u"`)
		return err
	}))
	require.Equal(t, 3, found, "in the CommitLog, the snapshot and its side file")
}

func TestUnsafeSettingsStopTheStart(t *testing.T) {
	r := newRig(t)
	for key, value := range (settings{
		"authenticationEnabled": "false", "initAuthenticationUser": `{"username":"u","password":` + canary, "authorizationWhitelist": "SEND",
		"innerClientAuthenticationCredentials": `{"accessKey":"root","secretKey":"` + canary + `"}`, "aclTrustedProxies": "localhost",
	}) {
		_, err := r.try(alone(brokerIn(t.TempDir(), secured(key, value))))
		require.ErrorIs(t, err, embed.ErrConfig)
		require.ErrorContains(t, err, key)
		require.NotContains(t, err.Error(), canary)
	}
	_, err := r.try(alone(brokerIn(t.TempDir(), secured("brokerRole", "SLAVE", "brokerId", "1"))))
	require.ErrorContains(t, err, "clusterKeyFile")
}

func TestRotatingKeysLosesNoUser(t *testing.T) {
	r, dir, keys := newRig(t), t.TempDir(), t.TempDir()
	keyFile := func(name string) string {
		path := filepath.Join(keys, name)
		require.NoError(t, os.WriteFile(path, []byte(canary+strings.Repeat(name, 60)), 0o600))
		return path
	}
	const credentials = "innerClientAuthenticationCredentials"
	last := secured("clusterKeyFile", keyFile("b"))
	steps := []settings{secured(), secured(credentials, inner("1")), secured(credentials, inner("2")), secured("clusterKeyFile", keyFile("a")), last, last}
	for step, s := range steps {
		if step == len(steps)-1 { // the last key alone must be enough by now
			require.NoError(t, os.Remove(filepath.Join(dir, "config", "aclKeys.json")))
		}
		cfg := alone(brokerIn(dir, s))
		cfg.NameServers[0].Settings = settings{"clusterKeyFile": s["clusterKeyFile"]}
		n := r.start(cfg)
		root := r.connect(n.Brokers()[0], nil).as("root")
		root.create(fmt.Sprint("u", step))
		for i := range step + 1 {
			require.True(t, root.as(fmt.Sprint("u", i)).authenticates(), "user %d at step %d", i, step)
		}
		require.Equal(t, step == 1, root.with("inner", secret("inner1")).authenticates())
		r.await("re-encryption", func() bool { return len(r.logged("users stored")) == min(step+1, len(steps)-1) })
		require.NoError(t, n.Stop())
	}
}

func (u user) createSuperuser(name string) user {
	u.Helper()
	u.must(&protocol.CreateUserRequest{Username: name}, protocol.UserInfo{Password: secret(name), UserType: "Super"})
	return u.as(name)
}

func TestLastSuperuserCannotBeRevoked(t *testing.T) {
	r := newRig(t)
	_, root := r.lone(brokerIn(t.TempDir(), secured("innerClientAuthenticationCredentials", inner(""))))
	root.createSuperuser("spare")
	root.must(&protocol.UpdateUserRequest{Username: "spare"}, protocol.UserInfo{UserStatus: "disable"})
	for _, caller := range []user{root, root.as("inner")} {
		caller.gets(protocol.InvalidParameter, &protocol.DeleteUserRequest{Username: "root"}, nil)
		caller.gets(protocol.InvalidParameter, &protocol.UpdateUserRequest{Username: "root"}, protocol.UserInfo{UserStatus: " Disable"})
		caller.gets(protocol.InvalidParameter, &protocol.UpdateUserRequest{Username: "root"}, protocol.UserInfo{UserType: "Normal"})
	}
	root.must(&protocol.UpdateUserRequest{Username: "root"}, protocol.UserInfo{Password: secret("new")})
	root = root.with("root", secret("new"))
	root.must(&protocol.UpdateUserRequest{Username: "spare"}, protocol.UserInfo{UserStatus: "enable"})
	root.must(&protocol.DeleteUserRequest{Username: "root"}, nil)
}

func TestLastSuperuserMayBeDeletedWhileAccessControlIsOff(t *testing.T) {
	_, anyone := newRig(t).lone(brokerIn(t.TempDir(), unenforced()))
	anyone = anyone.as("inner")
	anyone.createSuperuser("trial")
	anyone.must(&protocol.DeleteUserRequest{Username: "trial"}, nil)
}
