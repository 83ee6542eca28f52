package logs

import (
	"testing"

	"github.com/sirupsen/logrus"
)

func TestEscapedQuotesOfCommandsStay(t *testing.T) {
	e := &logrus.Entry{Level: logrus.InfoLevel, Message: `bridge "a\\": create manager target=\"punix:/s\"`}
	const want = `info: bridge 'a\\': create manager target=\"punix:/s\"`
	if got := plain(e, ""); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
