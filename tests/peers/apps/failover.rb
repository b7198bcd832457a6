# Writes through redis-rb until it is killed. ../failover.py describes the arguments and the events.
require "json"
require "redis"

$stdout.sync = true
name, password, *ports = ARGV
sentinels = ports.map { |port| { host: "127.0.0.1", port: Integer(port), password: password } }
client = Redis.new(url: "redis://#{name}", sentinels: sentinels, role: :master, password: password)
puts({ ready: Redis::VERSION }.to_json)
(0..).each do |step|
  begin
    client.set("step:#{step}", step)
    puts({ done: [step, Integer(client.info("server")["phoenix_id"])] }.to_json)
  rescue Redis::BaseError => error
    puts({ error: error.inspect }.to_json)
  end
  sleep 0.002
end
