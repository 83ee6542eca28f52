package move

import (
	"testing"

	"github.com/weftnet/weft/internal/engine"
)

func TestFailedMembersGetOneTryBeforeAndOneAfterTheWait(t *testing.T) {
	app, proxy := member{Name: "app"}, member{Name: "proxy"}
	tries := restartTries{limit: 3}
	tries.add([]member{app, proxy}, false)
	if tries.isNew([]member{proxy, app}) || !tries.isNew([]member{proxy}) {
		t.Error("only a chain that has recovered a link should get another try")
	}
	if tries.areExhausted([]member{app, proxy}, true) {
		t.Error("there is no try when the wait has expired")
	}
	tries.add([]member{app, proxy}, true)
	if !tries.areExhausted([]member{app, proxy}, false) || tries.areExhausted([]member{proxy}, false) {
		t.Error("after the wait, only the same failure should end the tries")
	}
	if !tries.areExhausted([]member{proxy}, true) {
		t.Error("the tries go on after a second wait")
	}
}

func TestRepeatedMoveStartsWhatItStoppedButNoFinishedJob(t *testing.T) {
	const members = `"Members":[{"ID":"1","Name":"job","Running":true}]`
	const stopped = `,"Stopped":"2026-05-01T10:00:00Z"`
	for _, c := range []struct {
		journal, state string
		runs           bool
	}{
		{members + stopped, `"Status":"exited","StartedAt":"2026-05-01T10:00:01Z"`, false},
		{members + stopped, `"Status":"exited","StartedAt":"2026-05-01T10:00:01Z","ExitCode":1`, true},
		{members + stopped, `"Status":"exited","StartedAt":"2026-05-01T09:00:00Z"`, true},
		{members + stopped + `,"Probes":[{"replica":"job","healthy":true}]`, `"Status":"exited","StartedAt":"2026-05-01T10:00:01Z"`, true},
		{members, `"Status":"exited","StartedAt":"2026-05-01T10:00:01Z"`, true}, // as earlier releases write it
	} {
		j := decode[journal](t, "{"+c.journal+"}")
		if got := j.memberOf(decode[engine.Container](t, `{"Id":"1","Name":"/job","State":{`+c.state+`}}`)).Running; got != c.runs {
			t.Errorf("%+v: got %t", c, got)
		}
	}
}
