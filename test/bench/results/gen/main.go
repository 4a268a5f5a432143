// Command gen renders benchmarks.json into benchmarks.svg, benchmarks-overload.svg and the tables of benchmarks.md.
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"

	"github.com/quorate/quorate/test/bench/results"
)

func main() {
	docs := flag.String("docs", "../../docs/development", "directory of these files")
	flag.Parse()
	if err := generate(filepath.Join(*docs, "benchmarks")); err != nil {
		fmt.Fprintln(os.Stderr, "gen:", err)
		os.Exit(1)
	}
}

func generate(base string) error {
	f, err := results.Read(base + ".json")
	if err != nil {
		return err
	}
	old, err := os.ReadFile(base + ".md")
	if err != nil {
		return err
	}
	page, err := f.Fill(string(old))
	if err != nil {
		return err
	}
	return errors.Join(os.WriteFile(base+".md", []byte(page), 0o600), os.WriteFile(base+".svg", []byte(f.Chart()), 0o600),
		os.WriteFile(base+"-overload.svg", []byte(f.OverloadChart()), 0o600))
}
