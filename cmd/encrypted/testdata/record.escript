#!/usr/bin/env escript
%% Has RabbitMQ encrypt what the tests decrypt, with the passphrase "open sesame":
%%   ERL_LIBS=<its folder of plugins> escript record.escript >rabbitmq-<version>.tsv
%% A line has cipher, hash, iterations, the encrypted value and its text.
main(_) ->
    io:setopts([{encoding, unicode}]),
    {C, H, N} = {rabbit_pbe:default_cipher(), rabbit_pbe:default_hash(), rabbit_pbe:default_iterations()},
    [line(C, H, N, Term, Text) || {Term, Text} <- [
        {<<"guest">>, "guest"}, {"guest", "guest"}, {guest, "guest"}, {<<>>, ""}, {"", ""}, {<<"full block">>, "full block"},
        {<<"grüße"/utf8>>, "grüße"}, {"grüße", "grüße"}, {'grüße', "grüße"}, {"5 €", "5 €"},
        {30, "30"}, {131072, "131072"}, {-1, "-1"}, {123456789012, "123456789012"}]],
    Long = "a text of more than one block",
    [line(Cipher, sha512, 1000, Long, Long) || Cipher <- [
        aes_128_cbc, aes_192_cbc, aes_256_cbc, aes_128_ctr, aes_192_ctr, aes_256_ctr, des_ede3_cbc]],
    [line(aes_256_cbc, Hash, 7, Long, Long) || Hash <- [
        sha, sha224, sha256, sha384, sha512, sha3_224, sha3_256, sha3_384, sha3_512]].

line(Cipher, Hash, Iterations, Term, Text) ->
    {encrypted, Value} = rabbit_pbe:encrypt_term(Cipher, Hash, Iterations, <<"open sesame">>, Term),
    io:format("~s\t~s\t~b\t~s\t\"~ts\"~n", [Cipher, Hash, Iterations, Value, Text]).
