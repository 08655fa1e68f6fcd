package api

import (
	"net/http/httptest"
	"testing"

	"github.com/warrenmq/warren/internal/remedy"
)

func TestAnErrorHasCommandsOnlyIfItAdvisesAny(t *testing.T) {
	for want, err := range map[string]error{
		`{"error":"bad_request","reason":"no"}`:                                  remedy.With(BadRequest("no")),
		`{"error":"bad_request","reason":"no","commands":[{"args":["revive"]}]}`: remedy.With(BadRequest("no"), remedy.Run("", "revive")),
	} {
		w := httptest.NewRecorder()
		if WriteError(w, err); w.Code != 400 || w.Body.String() != want {
			t.Errorf("got %d %s, want %s", w.Code, w.Body, want)
		}
	}
}
