package queue

import "testing"

// FuzzCountMessages checks that counting stays within the batch and agrees with the decoder.
func FuzzCountMessages(f *testing.F) {
	var b Builder
	for range 3 {
		b.Add([]ID{1}, &Message{Body: []byte("body")})
	}
	batch := b.SealCarried()
	f.Add(batch)
	f.Add(batch[:len(batch)-1])
	f.Add(Thin(batch, []uint32{1}))
	f.Add(EncodeMixed(batch, Configure{Queue: 1}))
	f.Fuzz(func(t *testing.T, batch []byte) {
		got, err := CountMessages(int64(len(batch)), func(b []byte, offset int64) error {
			copy(b, batch[offset:int(offset)+len(b):len(batch)])
			return nil
		})
		if p, invalid := openPublish(batch); invalid == nil && (err != nil || got != p.count()) {
			t.Errorf("counted %d messages (error %v), want %d", got, err, p.count())
		}
	})
}
