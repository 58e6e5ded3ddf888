redis.call('SELECT', ARGV[1])
local function content(key)
  local kind = redis.call('TYPE', key).ok
  local size = ({string='STRLEN', list='LLEN', set='SCARD', hash='HLEN', zset='ZCARD', stream='XLEN'})[kind]
  local parts = {}
  size = size and redis.call(size, key) or 0
  if kind == 'string' then parts = {redis.call('GETRANGE', key, 0, 16383)}
  elseif kind == 'list' then parts = redis.call('LRANGE', key, 0, 99)
  elseif kind == 'zset' then parts = redis.call('ZRANGE', key, 0, 99, 'WITHSCORES')
  elseif kind == 'set' and size <= 100 then parts = redis.call('SMEMBERS', key) table.sort(parts)
  elseif kind == 'hash' and size <= 100 then
    local flat = redis.call('HGETALL', key)
    for i = 1, #flat, 2 do parts[#parts + 1] = redis.sha1hex(flat[i]) .. redis.sha1hex(flat[i + 1]) end
    table.sort(parts)
  end
  return redis.sha1hex(key .. ' ' .. kind .. ' ' .. size .. ' ' .. table.concat(parts, ' '))
end
local page, zeros = redis.call('SCAN', ARGV[2], 'COUNT', 1000), string.rep('0', ARGV[3])
local reply = {page[1], 0, 0, redis.call('TIME')[1]}
for _, key in ipairs(page[2]) do
  if key:sub(1, 6) ~= 'k8sha_' then
    local hash = redis.sha1hex(key):sub(1, 16)
    reply[2], reply[3] = reply[2] + 1, reply[3] + tonumber(hash:sub(1, 8), 16)
    if hash:sub(17 - #zeros) == zeros then
      local idle = redis.pcall('OBJECT', 'IDLETIME', key)
      if type(idle) ~= 'number' or redis.call('OBJECT', 'REFCOUNT', key) ~= 1 then idle = -1 end
      reply[#reply + 1] = table.concat({hash, content(key), redis.call('PTTL', key) == -1 and 0 or 1, idle}, ' ')
    end
  end
end
return reply
