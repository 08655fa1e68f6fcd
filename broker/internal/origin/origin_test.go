package origin

import "testing"

func FuzzParse(f *testing.F) {
	for _, seed := range []string{"", "amq.ctag-x", "amq.ctag-x~origin:17:cluster.4", "~origin:0:", "~origin:-1:s"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		o, _ := Parse(text)
		if again, ok := Parse("tag" + o.String()); !ok || again != o {
			t.Errorf("%q is %#v, which comes back as %#v", text, o, again)
		}
	})
}
