// Package project finds and reads the files of a Compose project, and plans their edits. For a change of containers, it
// hands its plan to package move. Only a label, which no container can get otherwise, has Compose recreate a service.
//
// Entry points: [NewPlan] for weft migrate, [NewPinPlan] for weft address pin, [NewGroupPlan] for weft policy groups
// and weft policy init, and [FindProject] for the commands that only look.
package project
