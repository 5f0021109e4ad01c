#!/usr/lib/erlang/bin/escript
%%! +S 1 +sbwt none +sbwtdcpu none +sbwtdio none -env ERL_LIBS /plugins -kernel logger_level error
%% `queue HOST put TEXT` ends once the broker has confirmed a persistent message. `queue HOST list` prints all messages, and leaves them.
-include_lib("amqp_client/include/amqp_client.hrl").

main([Host | Command]) ->
    {ok, Connection} = amqp_connection:start(#amqp_params_network{host = Host}),
    {ok, Channel} = amqp_connection:open_channel(Connection),
    amqp_channel:call(Channel, #'queue.declare'{queue = <<"orders">>, durable = true}),
    run(Channel, Command),
    amqp_connection:close(Connection).

run(Channel, ["put", Text]) ->
    amqp_channel:call(Channel, #'confirm.select'{}),
    Message = #amqp_msg{props = #'P_basic'{delivery_mode = 2}, payload = list_to_binary(Text)},
    ok = amqp_channel:call(Channel, #'basic.publish'{routing_key = <<"orders">>}, Message),
    true = amqp_channel:wait_for_confirms(Channel, 10);
run(Channel, ["list"]) ->
    case amqp_channel:call(Channel, #'basic.get'{queue = <<"orders">>}) of
        {#'basic.get_ok'{}, #amqp_msg{payload = Text}} ->
            io:format("~s~n", [Text]),
            run(Channel, ["list"]);
        #'basic.get_empty'{} ->
            ok
    end.
