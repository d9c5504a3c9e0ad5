package hook

import "earshot/coordinator/event"

// role is the key of on_role among the commands. No event has this type.
const role event.Type = "role"
