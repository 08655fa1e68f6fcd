package failback

import (
	"context"
	"errors"
	"io"
	"net/http"
	"sync"

	"github.com/warrenmq/warren/internal/standby"
)

// backupFile is this cluster's backup of unreplicated messages. It takes the backup again for each pass of the restore, so it needs no
// disk space.
type backupFile struct {
	start   func() (*download, error)
	current *download // nil before the first Read of a pass
	refusal error     // why a pass could not begin
}

func (f *backupFile) Read(p []byte) (int, error) {
	if f.current == nil {
		if f.current, f.refusal = f.start(); f.refusal != nil {
			return 0, f.refusal
		}
	}
	return f.current.body.Read(p)
}

// Seek supports only a return to the start.
func (f *backupFile) Seek(offset int64, whence int) (int64, error) {
	if offset != 0 || whence != io.SeekStart {
		return 0, errors.ErrUnsupported
	}
	return 0, f.finish()
}

// finish reads the rest of the current pass, which the audit log would otherwise record as a failed backup.
func (f *backupFile) finish() error {
	if f.current == nil {
		return nil
	}
	defer f.close()
	_, err := io.Copy(io.Discard, f.current.body)
	return err
}

func (f *backupFile) close() {
	if f.current != nil {
		f.current.close()
		f.current = nil
	}
}

// download is a running request for the backup.
type download struct {
	body    *io.PipeReader
	running sync.WaitGroup
}

func startDownload(ctx context.Context, api http.Handler) (*download, error) {
	body, pipe := io.Pipe()
	d, status := &download{body: body}, make(chan int, 1)
	d.running.Go(func() {
		w := &responseWriter{body: pipe, begin: func(code int) error { status <- code; return nil }}
		err := serveLocal(ctx, api, envelope{Method: http.MethodGet, Path: "/api/warren/backup?unreplicated=true"}, http.NoBody, w)
		close(status)
		pipe.CloseWithError(err)
	})
	code := <-status
	if code == http.StatusOK {
		return d, nil
	}
	defer d.close()
	text, err := io.ReadAll(body)
	switch {
	case err != nil:
		return nil, err
	case code == http.StatusConflict:
		return nil, standby.Conflict("%s", reasonOf(code, text))
	}
	return nil, errors.New(reasonOf(code, text)) // the fault can be in either cluster
}

// close returns when the backup has released its capture.
func (d *download) close() {
	d.body.Close()
	d.running.Wait()
}
