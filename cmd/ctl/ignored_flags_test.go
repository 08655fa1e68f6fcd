package ctl

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/pflag"
)

func TestGuidesAdviseNoIgnoredFlag(t *testing.T) {
	pages, err := filepath.Glob("../../docs/operate/*.md")
	if err != nil || len(pages) == 0 {
		t.Fatalf("found no pages: %v", err)
	}
	var text strings.Builder
	for _, page := range pages {
		b, err := os.ReadFile(page)
		must(t, err)
		text.Write(b)
	}
	for _, c := range allCommands() {
		if c.flags == nil {
			continue
		}
		var flags pflag.FlagSet
		c.flags(&flags)
		flags.VisitAll(func(f *pflag.Flag) {
			if !strings.HasPrefix(f.Usage, "ignored;") {
				return
			}
			if advice := regexp.MustCompile(`\b` + c.name() + " [^`\n]*--" + f.Name + `\b`).FindString(text.String()); advice != "" {
				t.Errorf("a guide advises %q, but the flag is %s", advice, f.Usage)
			}
		})
	}
}
