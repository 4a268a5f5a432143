package compat

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorate/quorate/internal/testkit/lacking"
	"github.com/quorate/quorate/test/javapeer"
	"github.com/quorate/quorate/test/process"
)

// installSDK runs an installer once per content of its manifests, in a directory of the user's cache, and returns that directory.
func installSDK(t *testing.T, manifests []string, installer string, args ...string) string {
	t.Helper()
	if _, err := exec.LookPath(installer); err != nil {
		lacking.Skip(t, installer+" is not installed")
	}
	files := map[string][]byte{}
	for _, path := range manifests {
		content, err := os.ReadFile(path)
		require.NoError(t, err)
		files[filepath.Base(path)] = content
	}
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	dir, err := process.Install(ctx, "sdk-"+installer, files, installer, args...)
	require.NoError(t, err)
	return dir
}

// javaSDK runs one source file with rocketmq-client-java.
func javaSDK(t *testing.T, source string) process.Spec {
	if why := javapeer.Missing(); why != "" {
		lacking.Skip(t, why)
	}
	classPath, err := javapeer.GRPCClassPath(t.Context())
	require.NoError(t, err)
	return process.Spec{Name: source, Path: "java", Args: []string{
		"-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-XX:+UnlockDiagnosticVMOptions", "-XX:-BytecodeVerificationRemote",
		"-Duser.home=" + t.TempDir(), "-cp", classPath, source,
	}, Env: map[string]string{}}
}

// offlinePython runs a script, and exits before Python code connects a socket. gRPC's own sockets are native, so they pass.
const offlinePython = `import os, runpy, sys
def refuse(event, args):
    if event in ("socket.connect", "socket.sendto"):
        print("the client tried to contact", args[1], flush=True)
        os._exit(1)
sys.addaudithook(refuse)
del sys.argv[0]
runpy.run_path(sys.argv[0], run_name="__main__")`

// quickstart is the gRPC example of a language. It takes the endpoint as a further argument.
func quickstart(t *testing.T, language string) process.Spec {
	return grpcExample(t, language, "quickstart")
}

// grpcExample is quickstart for the example with a name.
func grpcExample(t *testing.T, language, name string) process.Spec {
	home, source := t.TempDir(), "../../examples/"+language
	spec := process.Spec{Name: language, Env: map[string]string{"HOME": home}}
	switch language {
	case "go":
		spec.Path = filepath.Join(home, "grpc")
		_, err := process.Run(exec.CommandContext(t.Context(), "go", "build", "-C", source, "-ldflags=-s", "-o", spec.Path, "./"+strings.Replace(name, "quickstart", "grpc", 1)))
		require.NoError(t, err)
	case "java":
		return javaSDK(t, source+"/grpc/"+strings.ToUpper(name[:1])+name[1:]+".java")
	case "node":
		dir := installSDK(t, []string{source + "/package.json", source + "/package-lock.json"}, "npm", "ci", "--ignore-scripts", "--no-audit")
		spec.Path, spec.Args, spec.Env["NODE_PATH"] = "node", []string{source + "/" + name + ".js"}, dir+"/node_modules"
	case "python":
		dir := installSDK(t, []string{source + "/requirements.txt", "testdata/python-constraints.txt"}, "python3", "-m", "pip", "install",
			"-q", "--no-compile", "--disable-pip-version-check", "--target", "lib", "-r", "requirements.txt", "-c", "python-constraints.txt")
		spec.Path, spec.Args, spec.Env["PYTHONPATH"] = "python3", []string{"-u", "-c", offlinePython, source + "/" + name + ".py"}, dir+"/lib"
	}
	return spec
}
