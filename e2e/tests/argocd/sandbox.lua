-- Runs a health check with the libraries that Argo CD opens by default: base, package, table, and the clock of os.
-- The caller defines SCRIPT and OBJECT. Prints the status, a colon and the message.
local globals = {obj = OBJECT, os = {time = os.time, date = os.date}}
for _, name in ipairs({
  "assert", "error", "getmetatable", "ipairs", "next", "pairs", "pcall", "rawequal", "rawget", "rawset", "select",
  "setmetatable", "table", "tonumber", "tostring", "type", "unpack", "xpcall",
}) do
  globals[name] = _G[name]
end
function globals.require(name)
  return assert(({os = globals.os, table = table})[name], "no module " .. name)
end
-- Without the string library, strings have no methods either.
debug.setmetatable("", nil)

local health = setfenv(assert(loadstring(SCRIPT, "health check")), globals)()
io.write(health.status, ": ", health.message)
