package process

import _ "github.com/quorate/quorate/internal/testkit/nocontexts" // programs under test never see the user's contexts
