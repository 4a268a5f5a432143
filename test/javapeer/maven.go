package javapeer

import (
	"context"
	"os"
	"path/filepath"

	"github.com/quorate/quorate/test/process"
)

// MavenTest copies an example of examples/java into dir, and returns the command that runs its test there without a network. It
// downloads the dependencies and plugins once.
func MavenTest(ctx context.Context, example, dir string) (argv []string, err error) {
	root, err := process.ModuleRoot()
	if err != nil {
		return nil, err
	}
	home, err := os.UserHomeDir()
	if err != nil {
		return nil, err
	}
	files := map[string][]byte{}
	for _, name := range []string{"pom.xml", "src/test/java/OrdersTest.java"} {
		if files[name], err = os.ReadFile(filepath.Join(root, "examples/java", example, name)); err != nil {
			return nil, err
		}
		if err := os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o700); err != nil {
			return nil, err
		}
		if err := os.WriteFile(filepath.Join(dir, name), files[name], 0o600); err != nil {
			return nil, err
		}
	}
	// Surefire downloads its JUnit provider only when it runs tests, so this runs the tests of a tag that none has.
	repository := "-Dmaven.repo.local=" + filepath.Join(home, ".m2/repository")
	if _, err := process.Install(ctx, "example-"+example, files, "mvn", "-q", "-B", repository, "test", "-Dgroups=absent"); err != nil {
		return nil, err
	}
	return []string{
		"mvn", "-B", "--offline", repository, "-f", filepath.Join(dir, "pom.xml"), "test",
		"-DargLine=-XX:+UseSerialGC -XX:TieredStopAtLevel=1 -Duser.home=" + dir,
	}, nil
}

// GRPCClassPath names the jars of rocketmq-client-java, in the version of the examples. It downloads them once.
func GRPCClassPath(ctx context.Context) (string, error) {
	root, err := process.ModuleRoot()
	if err != nil {
		return "", err
	}
	pom, err := os.ReadFile(filepath.Join(root, "examples/java/grpc/pom.xml"))
	if err != nil {
		return "", err
	}
	dir, err := process.Install(ctx, "sdk-mvn", map[string][]byte{"pom.xml": pom}, "mvn", "-q", "-B", "validate", "dependency:copy-dependencies")
	return dir + "/target/dependency/*", err
}
