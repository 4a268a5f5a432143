package lint

import (
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// manualWordsMax keeps the pages that users read short enough to be read.
const manualWordsMax = 54000

// manualPages returns the pages that users read, without the generated references.
func manualPages(files map[string]string) (pages []string) {
	generated := []string{"docs/cli.md", "docs/configuration.md", "docs/request-codes.md"}
	for name := range files {
		if path.Ext(name) == ".md" && strings.HasPrefix(name, "docs/") && !strings.HasPrefix(name, "docs/development/") && !slices.Contains(generated, name) {
			pages = append(pages, name)
		}
	}
	return pages
}

func TestManualIsShortAndIndexed(t *testing.T) {
	files := trackedTexts(t)
	words := len(strings.Fields(files["README.md"] + files["README.zh-CN.md"]))
	for _, name := range manualPages(files) {
		words += len(strings.Fields(files[name]))
		if name != "docs/README.md" {
			require.Contains(t, files["docs/README.md"], "]("+strings.TrimPrefix(name, "docs/")+")", "list %s in the index", name)
		}
	}
	require.LessOrEqual(t, words, manualWordsMax, "move finer rules to docs/development")
}

// A runbook's section with commands in a numbered step must be named by a test that reads it.
func TestEveryRunbookIsExecuted(t *testing.T) {
	files := trackedTexts(t)
	var tests strings.Builder
	for name, text := range files {
		if strings.HasPrefix(name, "test/deploy/") {
			tests.WriteString(text)
		}
	}
	named := func(text string) bool { return strings.Contains(tests.String(), text) } // require.Contains would print all tests
	_, index, _ := strings.Cut(files["docs/README.md"], "## Runbooks\n")
	_, index, _ = strings.Cut(index, "|---|")
	index, _, _ = strings.Cut(index, "\n## ")
	pages := link.FindAllStringSubmatch(index, -1)
	require.NotEmpty(t, pages)
	for _, page := range pages {
		executed := 0
		for section := range strings.SplitSeq("\n#"+files["docs/"+page[1]], "\n## ") {
			heading, _, _ := strings.Cut(section, "\n")
			if !strings.Contains(section, "   ```sh\n") {
				continue
			}
			executed++
			require.True(t, named(`"`+heading+`"`), "no test in test/deploy follows %q of %s", heading, page[1])
		}
		require.NotZero(t, executed, "%s has no steps", page[1])
		require.True(t, named(path.Base(page[1])+`"`), "no test in test/deploy reads %s", page[1])
	}
}
