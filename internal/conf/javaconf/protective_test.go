package javaconf

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/internal/conf"
)

func TestAnotherACLFileInTheJVMOptionsIsRefused(t *testing.T) {
	option := func(file string) conf.Values {
		return conf.Values{"rocketmq.acl.plain.file": Lenient(file, "JAVA_OPT")}
	}
	v := conf.Values{}
	require.NoError(t, CheckACLFileOption(option("conf/own.yml"), v))
	v.Set("aclEnable", "true", "file")
	require.ErrorContains(t, CheckACLFileOption(option("conf/own.yml"), v), "aclPlainFile")
	require.NoError(t, CheckACLFileOption(option("/conf/plain_acl.yml"), v))
	require.NoError(t, CheckACLFileOption(nil, v))
	v.Set("aclPlainFile", "/opt/rocketmq/conf/own.yml", "file")
	require.NoError(t, CheckACLFileOption(option("conf/own.yml"), v))
}
