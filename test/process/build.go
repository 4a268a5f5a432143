package process

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// sourcesTemplate makes go list print the directory and the files of each package of the main module.
const sourcesTemplate = `{{if and .Module .Module.Main}}{{$dir := .Dir}}{{$dir}}
{{range .GoFiles}}{{$dir}}/{{.}}
{{end}}{{range .EmbedFiles}}{{$dir}}/{{.}}
{{end}}{{end}}`

// ModuleRoot finds the folder of the product's go.mod, from the caller's working directory upwards.
func ModuleRoot() (string, error) {
	dir, err := os.Getwd()
	if err != nil {
		return "", fmt.Errorf("module root: %w", err)
	}
	for {
		if b, err := os.ReadFile(filepath.Join(dir, "go.mod")); err == nil && strings.HasPrefix(string(b), "module github.com/quorate/quorate\n") {
			return dir, nil
		}
		up := filepath.Dir(dir)
		if up == dir {
			return "", errors.New("module root: no go.mod of the product above the working directory")
		}
		dir = up
	}
}

// Build compiles cmd/quorate into dir and returns the binary's path. QUORATE_BIN names one that exists instead.
//
// Go's test cache repeats a test when a file of the module that the test has examined changes, and it does not see what child
// processes read. Build therefore examines the binary, or else its sources. Call it from a test, not from TestMain, where Go
// records nothing. A QUORATE_BIN outside the module needs -count=1.
func Build(ctx context.Context, dir string, flags ...string) (string, error) {
	if path := os.Getenv("QUORATE_BIN"); path != "" {
		if _, err := os.Stat(path); err != nil {
			return "", fmt.Errorf("QUORATE_BIN: %w", err)
		}
		return path, nil
	}
	path := filepath.Join(dir, "quorate")
	if err := BuildPackage(ctx, "./cmd/quorate", path, flags...); err != nil {
		return "", err
	}
	return path, nil
}

// BuildPackage compiles a program of the main module, such as ./cmd/quorate, to the absolute path.
func BuildPackage(ctx context.Context, pkg, path string, flags ...string) error {
	root, err := ModuleRoot()
	if err != nil {
		return err
	}
	if err := statSources(ctx, root, pkg); err != nil {
		return fmt.Errorf("list the sources of %s: %w", pkg, err)
	}
	args := append([]string{"build", "-o", path}, flags...)
	cmd := exec.CommandContext(ctx, "go", append(args, pkg)...)
	cmd.Dir = root
	if _, err := Run(cmd); err != nil {
		return fmt.Errorf("build %s: %w", pkg, err)
	}
	return nil
}

// statSources makes the sources of a program inputs of the running test. ModuleRoot has done that for go.mod.
func statSources(ctx context.Context, root, pkg string) error {
	cmd := exec.CommandContext(ctx, "go", "list", "-deps", "-f", sourcesTemplate, pkg)
	cmd.Dir = root
	out, err := Run(cmd)
	if err != nil {
		return err
	}
	for line := range strings.Lines(string(out)) {
		if _, err := os.Stat(strings.TrimSuffix(line, "\n")); err != nil {
			return err
		}
	}
	return nil
}
