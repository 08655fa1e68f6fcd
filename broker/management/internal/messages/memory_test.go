package messages

import (
	"net/http/httptest"
	"strings"
	"testing"
)

func TestAPageEncodedInPiecesEqualsOrdinaryJSON(t *testing.T) {
	for _, list := range [][]browsedMessage{{}, {
		{content: content{Properties: map[string]any{"payload": ""}, Payload: strings.Repeat("€\x00\"", payloadPiece/2)}},
		{Consumer: `"payload":"`, Reason: `"payload":"`, content: content{Payload: "<"}},
		{},
	}} {
		want, err := encodeJSON(browsedJSON{list, position{"5", next(7)}})
		if err != nil {
			t.Fatal(err)
		}
		w := httptest.NewRecorder()
		err = replyPage(w, list, position{"5", next(7)})
		if err != nil || w.Body.String() != string(want) {
			t.Errorf("got %.300s with error %v, want %.300s", w.Body, err, want)
		}
	}
}
