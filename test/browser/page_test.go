package browser

import (
	_ "embed"
	"errors"
	"fmt"
	"regexp"
	"testing"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/input"
	document "github.com/chromedp/cdproto/page"
	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/require"
)

// scope is the part of the document that the user can reach.
const scope = `(document.querySelector("dialog[open]") ?? document)`

// complete is true once the page has loaded its data.
const complete = `document.querySelector("h1") && !document.querySelector("[aria-busy]")`

//go:embed testdata/freeze.js
var freezeScript string

// page drives the console by its visible labels, with real keyboard events.
type page struct {
	*tab
	*cluster

	unreviewed bool // another test reviews the same pages
}

func openConsole(t testing.TB, c *cluster) page {
	p := page{tab: open(t, c.url), cluster: c}
	call(p.tab, emulation.SetFocusEmulationEnabled, emulation.SetFocusEmulationEnabledParams{Enabled: true})
	call(p.tab, document.AddScriptToEvaluateOnNewDocument, document.AddScriptToEvaluateOnNewDocumentParams{Source: freezeScript})
	p.resize(desktop)
	p.prefer("language", "en")
	t.Cleanup(func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		for _, line := range p.said {
			require.Regexp(t, `^(Failed to load resource|\[DOM\])`, line, "a script error or a violation of the content security policy")
		}
		for _, url := range p.urls {
			require.Regexp(t, `^(http://127\.0\.0\.1:|data:)`, url)
		}
	})
	return p
}

// task runs a subtest in this tab. Later tasks build on it.
func (p page) task(t *testing.T, name string, fn func(page)) {
	passed := t.Run(name, func(sub *testing.T) {
		p.TB = sub
		defer func() { p.TB = t }()
		fn(p)
	})
	if !passed {
		t.FailNow()
	}
}

func (p page) prefer(name, value string) {
	eval[bool](p.tab, fmt.Sprintf(`localStorage.setItem("quorate.%s", %q), true`, name, value))
	p.visit("/")
}

func (p page) visit(path string) {
	p.Helper()
	p.do(chromedp.Navigate(p.url + path))
	p.loaded()
}

func (p page) loaded() {
	p.Helper()
	p.until(complete)
}

// freezeWhen waits for a condition, and keeps refreshes from changing the page until thaw.
func (p page) freezeWhen(condition string) {
	p.Helper()
	p.until("(" + condition + ") && freeze()")
}

func (p page) thaw() { eval[bool](p.tab, "thaw()") }

// reloads runs an action that loads a new document, and waits for that.
func (p page) reloads(action func()) {
	p.Helper()
	eval[bool](p.tab, `window.previous = true`)
	action()
	eventually(p, func() error { // an evaluation fails while the document is replaced
		old, err := chromedp.Run(p.ctx, chromedp.Evaluate[bool](`!!window.previous`))
		if old {
			return errors.New("the page was not reloaded")
		}
		return err
	})
	p.loaded()
}

// element is an expression for the first match of selector whose text matches pattern. White space counts as one space.
func element(selector, pattern string) string {
	return fmt.Sprintf(`[...%s.querySelectorAll(%q)].find((e) => new RegExp(%q).test((e.innerText || e.ariaLabel || "").replace(/\s+/g, " ").trim()))`,
		scope, selector, pattern)
}

func (p page) sees(selector, pattern string) {
	p.Helper()
	p.until(element(selector, pattern))
}

func (p page) counts(selector string, n int) {
	p.Helper()
	p.until(fmt.Sprintf(`%s.querySelectorAll(%q).length === %d`, scope, selector, n))
}

func (p page) click(label string) {
	p.Helper()
	p.clickIn("", label)
}

// clickIn activates a control with the keyboard, which proves that it is reachable and cannot miss when a refresh moves it.
func (p page) clickIn(container, label string) {
	p.Helper()
	control := element(container+" :is(a, button:enabled, label.checkbox, input[type=checkbox])", "^"+regexp.QuoteMeta(label)+"$")
	p.freezeWhen(fmt.Sprintf(`((e) => e && ((e = e.control ?? e).focus(), e === document.activeElement && e.tabIndex >= 0))(%s)`, control))
	defer p.thaw()
	p.press(eval[string](p.tab, `document.activeElement.type === "checkbox" ? " " : "\r"`))
}

func (p page) press(keys string) {
	p.Helper()
	p.do(chromedp.KeyEvent(keys))
}

// fill types into a text field, or picks a value of a select or date field.
func (p page) fill(label, value string) {
	p.Helper()
	field := element(".field > span", "^"+regexp.QuoteMeta(label)+"$") + "?.parentElement.control"
	p.freezeWhen(field)
	defer p.thaw()
	typed := eval[bool](p.tab, fmt.Sprintf(`((e) => {
		e.focus();
		if (!e.matches("select, [type=datetime-local]")) return e.select(), true;
		Object.getOwnPropertyDescriptor(e.constructor.prototype, "value").set.call(e, %q);
		return e.dispatchEvent(new Event("change", { bubbles: true })), false;
	})(%s)`, value, field))
	if typed {
		call(p.tab, input.InsertText, input.InsertTextParams{Text: value})
	}
}

// confirm submits the open dialog and waits for its success.
func (p page) confirm(label string) {
	p.Helper()
	p.click(label)
	p.until(`!document.querySelector("dialog")`)
}
