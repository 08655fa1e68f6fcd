package conf

import "testing"

func TestOnlyTheClusterSecretKeepsAByteOrderMark(t *testing.T) {
	files := map[string]string{"/c": "\ufeffdefault_pass = $(</p)\n\ufeffsecret = $(</p)\n", "/p": "\ufeffword\r\n"}
	got, err := Merge([]string{"/c"}, Sources{Read: func(name string) ([]byte, error) { return []byte(files[name]), nil }})
	if err != nil || len(got) != 2 || got[0].Value != "word" || got[1].Value != "\ufeffword" {
		t.Errorf("%+v, %v", got, err)
	}
}
