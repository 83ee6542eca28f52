package clock

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"
)

func TestOffsetAdvancesClockAndTimers(t *testing.T) {
	file := filepath.Join(t.TempDir(), "offset")
	FollowOffset(file)
	t.Cleanup(func() { offsetFile.Store(nil) })
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		timer := After(time.Hour)
		synctest.Wait()
		if err := os.WriteFile(file, []byte("2h"), 0o600); err != nil {
			t.Fatal(err)
		}
		fired := <-timer
		if got, want := fired.Sub(began), 2*time.Hour+pollInterval; got != want {
			t.Errorf("the timer fired after %s, want %s", got, want)
		}
	})
}
