package charts

import (
	"regexp"
	"strings"
	"testing"
)

// Anyone could publish an image under an unregistered name, so the default must be in a domain that never resolves.
func TestOnlyAConfiguredImageCanBePulled(t *testing.T) {
	for _, c := range []struct{ objects, want string }{
		{read(t, plain), "build-it-first.invalid/warren:"},
		{strings.Join(rendered(t, ""), ""), "build-it-first.invalid/warren:"},
		{strings.Join(rendered(t, "image: {repository: warrenmq/warren, tag: v1}"), ""), "warrenmq/warren:v1"},
	} {
		images := regexp.MustCompile(`(?m)^ *image: (.*)$`).FindAllStringSubmatch(c.objects, -1)
		if len(images) == 0 {
			t.Errorf("no image in\n%s", c.objects)
		}
		for _, image := range images {
			if !strings.HasPrefix(image[1], c.want) {
				t.Errorf("image %s, want %s", image[1], c.want)
			}
		}
	}
}
