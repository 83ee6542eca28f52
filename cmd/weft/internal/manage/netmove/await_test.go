package netmove

import "testing"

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
