package roles

import (
	"fmt"
	"testing"

	"github.com/warrenmq/warren/internal/remedy"
)

func TestFollowOffersOverwriteOnlyAfterTheWaysThatKeepMessages(t *testing.T) {
	withSites(t, func(t *testing.T, a, b *site) {
		b.mustFollow(t, b.request())
		if _, err := a.Forget(t.Context()); err != nil {
			t.Fatal(err)
		}
		a.queues.Store(1)
		b.queues.Store(3)
		const overwrite = "{[backup FILE]  false intended} {[follow URL --overwrite --yes]  false intended}]"
		expect := func(err error, want string) {
			t.Helper()
			if got := fmt.Sprint(remedy.Of(err)); got != want {
				t.Errorf("%q has the commands %s, want %s", err, got, want)
			}
			refused(t, err, "last copy")
		}
		expect(errorOf(b.Follow(t.Context(), b.request(), "")), "[{[promote --force]  false other_cluster_lost} "+overwrite)
		expect(errorOf(a.Follow(t.Context(), a.request(), "")), "["+overwrite)
	})
}
