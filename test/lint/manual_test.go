package lint

import (
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// docsWordsMax keeps the hand-written documentation short enough to be read.
const docsWordsMax = 139100

func TestDocsAreShort(t *testing.T) {
	generated := []string{"docs/cli.md", "docs/configuration.md", "docs/request-codes.md"}
	words := 0
	for name, text := range trackedTexts(t) {
		page := name == "CHANGELOG.md" || strings.HasPrefix(name, "docs/") && path.Ext(name) == ".md"
		if page && !strings.HasSuffix(name, ".zh-CN.md") && !slices.Contains(generated, name) {
			words += len(strings.Fields(text))
		}
	}
	require.LessOrEqual(t, words, docsWordsMax, "state each fact once, and put internal details into the comments of their code")
}

func TestManualIsIndexed(t *testing.T) {
	files := trackedTexts(t)
	for name := range files {
		page, inDocs := strings.CutPrefix(name, "docs/")
		if inDocs && path.Ext(page) == ".md" && page != "README.md" && !strings.HasPrefix(page, "development/") {
			require.Contains(t, files["docs/README.md"], "]("+page+")", "list %s in the index", name)
		}
	}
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
